package e2b

import (
	"context"
	"errors"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	// helperLabel marks a temporary sandbox that exists only to reach a volume.
	helperLabel = "paddock.dev/volume-access"
	helperMount = "/mnt/volume"
	// helperTimeout is the idle time, in seconds, after which the master deletes a helper that this
	// process failed to delete.
	helperTimeout = 30
	// helperWait bounds the wait for the helper of another process.
	helperWait = 45 * time.Second

	maxPathBytes = 4096
)

func isHelper(s client.Sandbox) bool { return s.Labels[helperLabel] != "" }

// volumeLocks serializes this process's requests for a volume, which only one sandbox can hold at a time.
// Its zero value is ready for use.
type volumeLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed on release
}

func (l *volumeLocks) lock(ctx context.Context, key string) (unlock func(), err error) {
	for {
		l.mu.Lock()
		released, held := l.held[key]
		if !held {
			if l.held == nil {
				l.held = map[string]chan struct{}{}
			}
			released = make(chan struct{})
			l.held[key] = released
		}
		l.mu.Unlock()
		if !held {
			return func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				delete(l.held, key)
				close(released)
			}, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, fault.Wrap(fault.Cancelled, ctx.Err(), "waiting for the volume")
		}
	}
}

// content is a request of the content API. Only a sandbox reads a volume's file system, so the
// request runs in the one that holds the volume, or else in a temporary one.
type content struct {
	*call
	volume *client.NamedVolume
	path   string // within the volume; absolute and clean

	sandboxID, root string // set by mount
	unmount         func()
}

// onVolume authenticates a request of the content API by its volume token.
func onVolume(do func(*content) error) func(*call) error {
	return func(c *call) error {
		key, createdAt, err := c.tokens.open(auth.Bearer(c.r.Header.Get("Authorization")), c.r.PathValue("id"))
		if err != nil {
			return err
		}
		c.useKey(key)
		v, err := c.tokenVolume(createdAt)
		if err != nil {
			return err
		}
		given := c.query("path")
		if given == "" || len(given) > maxPathBytes || strings.Contains(given, "\x00") {
			return fault.New(fault.InvalidInput, "path: must have 1 to %d bytes and no NUL", maxPathBytes)
		}
		request := &content{call: c, volume: v, path: path.Clean("/" + given), unmount: func() {}}
		defer func() { request.unmount() }()
		return do(request)
	}
}

// tokenVolume returns the volume in the path, unless it was recreated after the token was issued.
func (c *call) tokenVolume(createdAt string) (*client.NamedVolume, error) {
	v, err := c.api.GetVolume(c.ctx, c.r.PathValue("id"))
	if err == nil && v.CreatedAt != createdAt {
		return nil, errVolumeToken
	}
	return v, err
}

// errBusy means that the volume's holder is about to release it or to start.
var errBusy = fault.New(fault.VolumeInUse, "another sandbox is acquiring or releasing the volume")

// mount finds or creates a running sandbox that has the volume.
func (c *content) mount() error {
	unlock, err := c.volumes.lock(c.ctx, c.volume.Name+" "+c.volume.CreatedAt)
	if err != nil {
		return err
	}
	c.unmount = sync.OnceFunc(unlock)
	waiting, cancel := context.WithTimeout(c.ctx, helperWait)
	defer cancel()
	for retry := backoff.New(20*time.Millisecond, time.Second); ; {
		if err := c.tryMount(); !errors.Is(err, fault.VolumeInUse) || retry.Wait(waiting) != nil {
			return err
		}
	}
}

func (c *content) tryMount() error {
	v, err := c.tokenVolume(c.volume.CreatedAt)
	if err != nil {
		return err
	}
	if v.SandboxID == "" {
		return c.startHelper()
	}
	holder, err := c.api.GetSandbox(c.ctx, v.SandboxID)
	switch {
	case err != nil:
		return err
	case stateOf(holder) == statePaused:
		return fault.New(fault.SandboxNotReady, "the paused sandbox %s holds volume %s: resume or kill it first", holder.SandboxID, v.Name)
	case holder.Status != client.SandboxRunning && !holder.Idle || isHelper(*holder):
		return errBusy
	}
	for _, m := range holder.NamedVolumes {
		if m.Name == v.Name && m.Downloads == nil { // A sandbox cannot see its recording.
			c.sandboxID, c.root = holder.SandboxID, path.Clean(m.Path)
			c.unmount() // requests can share this sandbox
			return nil
		}
	}
	return errBusy
}

func (c *content) startHelper() error {
	created, err := c.api.CreateSandbox(c.ctx, client.SandboxCreateRequest{
		TemplateID: c.cfg.VolumeTemplate, Timeout: new(int64(helperTimeout)), Throwaway: true, Secure: new(true), Labels: map[string]string{helperLabel: c.volume.Name},
		NamedVolumes: []client.NamedVolumeMount{{Name: c.volume.Name, Path: helperMount}},
		Network:      &client.NetworkConfig{AllowInternetAccess: new(false), AllowPublicTraffic: new(false)},
	})
	if errors.Is(err, fault.TemplateNotFound) { // a 404 would mean that the path is missing
		return fault.New(fault.Unsupported, "the content of a volume that no sandbox holds needs the template %q: create or share it, or set e2b.volume_template", c.cfg.VolumeTemplate)
	}
	if err != nil {
		return err
	}
	c.sandboxID, c.root = created.SandboxID, helperMount
	unlock := c.unmount
	c.unmount = sync.OnceFunc(func() {
		defer unlock()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), helperWait)
		defer cancel()
		if err := c.api.DeleteSandbox(ctx, created.SandboxID); err != nil {
			c.log.WarnContext(ctx, "failed to delete a volume's temporary sandbox; its timeout will", "sandbox_id", created.SandboxID, "error", err.Error())
		}
	})
	// The helper mounted the volume by name. While it holds the volume, the name cannot be reused.
	_, err = c.tokenVolume(c.volume.CreatedAt)
	return err
}
