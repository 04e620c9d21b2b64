package portable

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/test/portable/history"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

// user has one sandbox, and either a volume or now and then a snapshot. It replaces what is lost.
type user struct {
	*world
	hasVolume bool

	sandbox, volume, snapshot string // empty if there is none
	host                      string // of the sandbox, after settle
	request                   string // ID of a create with an unknown outcome
	deleting                  bool
	value                     int64 // last written
}

// writeScript never lowers a value, so that a write that arrives late does no harm.
func writeScript(value int64) string {
	return fmt.Sprintf(`for f in /root/value /data/value; do
	[ -d ${f%%/*} ] || continue
	v=0; [ ! -e $f ] || read v <$f
	[ $v -ge %[1]d ] || { echo %[1]d >$f.%[1]d; mv $f.%[1]d $f; sync; }
done`, value)
}

const readScript = `for f in /root/value /data/value; do v=0; [ ! -e $f ] || read v <$f; echo $v; done`

// note records an event for the sandbox and its volume.
func (u *user) note(kind history.Kind, value int64) {
	u.record(u.sandbox, kind, value, "")
	u.record(u.volume, kind, value, "")
}

func isDurable(d *client.Durability) bool { return d != nil && d.Status == client.DurableStored }

// settle gets the user a running sandbox, reads all of its data, and writes a new value.
func (u *user) settle() {
	u.t.Helper()
	u.Eventually("a usable sandbox", func() error {
		u.check()
		ctx, cancel := context.WithTimeout(u.t.Context(), rig.Patience)
		defer cancel()
		for _, step := range []func(context.Context) error{u.finishDelete, u.create, u.resume, u.readAndWrite, u.readSnapshot} {
			if err := step(ctx); err != nil {
				u.logOnce(err)
				return err
			}
		}
		return nil
	})
	u.check()
}

func (u *user) finishDelete(ctx context.Context) error {
	if !u.deleting {
		return nil
	}
	err := ignore.Error(u.API.DeleteSandbox(ctx, u.sandbox), fault.SandboxNotFound)
	if err == nil {
		u.sandbox, u.deleting = "", false
	}
	return err
}

var small = []client.Container{{Resources: &client.ResourceSpec{CPU: "1", Mem: "128Mi"}}}

func (u *user) create(ctx context.Context) error {
	if u.sandbox != "" {
		return nil
	}
	if u.request == "" {
		u.request = fmt.Sprint("create-", u.next())
	}
	r := client.SandboxCreateRequest{RequestID: u.request, TemplateID: rig.Template, Containers: small}
	if u.hasVolume {
		if err := u.provideVolume(ctx); err != nil {
			return err
		}
		r.NamedVolumes = []client.NamedVolumeMount{{Name: u.volume, Path: "/data"}}
	}
	created, err := u.API.CreateSandbox(ctx, r)
	if err == nil {
		u.sandbox, u.request = created.SandboxID, ""
	}
	return err
}

func (u *user) provideVolume(ctx context.Context) error {
	if u.volume == "" {
		u.volume = fmt.Sprint("volume-", u.next())
	}
	v, err := u.API.GetVolume(ctx, u.volume)
	switch {
	case errors.Is(err, fault.VolumeNotFound):
		_, err = u.API.CreateVolume(ctx, client.VolumeCreateRequest{Name: u.volume, SizeBytes: 16 << 20})
	case err != nil || v.Status != client.VolumeLost:
	case v.Durable != nil && v.Durable.AsOf != "":
		u.record(u.volume, history.Consented, 0, "")
		_, err = u.API.RestoreVolume(ctx, u.volume)
	default:
		u.record(u.volume, history.Lost, 0, "")
		u.volume, u.request, err = "", "", errors.New("the volume is lost")
	}
	return err
}

// observe records what the API shows of the sandbox.
func (u *user) observe(s *client.Sandbox) {
	if s.Status == client.SandboxPaused && isDurable(s.Durable) {
		u.note(history.Durable, 0)
	}
	if s.Status == client.SandboxRunning {
		u.record(u.sandbox, history.Routed, s.Generation, s.HostID)
		u.host = s.HostID
	}
}

func (u *user) resume(ctx context.Context) error {
	r := client.ResumeRequest{SandboxID: u.sandbox}
	s, err := u.API.ResumeSandbox(ctx, r)
	if r.AllowOutdated = errors.Is(err, fault.CopyOutdated); r.AllowOutdated {
		u.note(history.Consented, 0)
		s, err = u.API.ResumeSandbox(ctx, r)
	}
	if u.deleting = errors.Is(err, fault.SandboxGone); u.deleting {
		u.record(u.sandbox, history.Lost, 0, "")
	}
	if err == nil {
		u.observe(s)
	}
	return err
}

func (u *user) read(ctx context.Context, id string) (root, volume int64, err error) {
	out, err := u.Shell(ctx, id, readScript)
	if err == nil {
		_, err = fmt.Fscan(strings.NewReader(out), &root, &volume)
	}
	return root, volume, err
}

func (u *user) readAndWrite(ctx context.Context) error {
	root, volume, err := u.read(ctx, u.sandbox)
	if err != nil {
		return err
	}
	u.record(u.sandbox, history.Read, root, "")
	u.record(u.volume, history.Read, volume, "")
	u.value = u.next()
	if _, err := u.Shell(ctx, u.sandbox, writeScript(u.value)); err != nil {
		u.note(history.Attempted, u.value)
		return err
	}
	u.note(history.Wrote, u.value)
	return nil
}

// readSnapshot reads the snapshot in a sandbox of its own, and deletes both.
func (u *user) readSnapshot(ctx context.Context) error {
	if u.snapshot == "" {
		return nil
	}
	fork, err := u.API.CreateSandbox(ctx, client.SandboxCreateRequest{RequestID: "fork-" + u.snapshot, SnapshotID: u.snapshot})
	if errors.Is(err, fault.SnapshotNotFound) {
		u.record(u.snapshot, history.Lost, 0, "")
	}
	if err != nil {
		return err
	}
	value, _, err := u.read(ctx, fork.SandboxID)
	if err != nil {
		return err
	}
	id := u.snapshot
	u.record(id, history.Read, value, "")
	u.snapshot = ""
	return errors.Join(u.API.DeleteSandbox(ctx, fork.SandboxID), u.API.DeleteSnapshot(ctx, id))
}

// The actions of a user, which a failure interrupts or follows.
var actions = map[string]func(*user, context.Context) error{
	"durable pause": (*user).pauseDurably,
	"pause": func(u *user, ctx context.Context) error {
		_, err := u.API.PauseSandbox(ctx, client.PauseRequest{SandboxID: u.sandbox})
		return err
	},
	"write after a durable pause": func(u *user, ctx context.Context) (err error) {
		if err = u.pauseDurably(ctx); err == nil {
			err = u.resume(ctx)
		}
		if err == nil {
			err = u.readAndWrite(ctx)
		}
		return err
	},
	"durable snapshot or volume": func(u *user, ctx context.Context) error {
		if u.hasVolume {
			return u.storeVolume(ctx)
		}
		n, err := u.API.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: u.sandbox, Durable: true})
		if err == nil {
			u.snapshot = n.SnapshotID
			u.record(u.snapshot, history.Wrote, u.value, "")
			u.record(u.snapshot, history.Durable, 0, "")
		}
		return err
	},
	eviction: (*user).evict,
	"drain": func(u *user, ctx context.Context) error {
		_, err := u.API.DrainHost(ctx, u.host, client.HostDrainRequest{Move: true})
		return ignore.Error(err, fault.HostUnknown)
	},
}

func (u *user) pauseDurably(ctx context.Context) error {
	_, err := u.API.PauseSandbox(ctx, client.PauseRequest{SandboxID: u.sandbox, Durable: true})
	if err == nil {
		u.note(history.Durable, 0)
	}
	return err
}

const eviction = "eviction"

// evict leaves the sandbox's host without disk space until the end of the round.
func (u *user) evict(ctx context.Context) error {
	s, err := u.API.PauseSandbox(ctx, client.PauseRequest{SandboxID: u.sandbox})
	if err == nil && !s.Evicted {
		err = u.Host(u.host).RequestDisk(new(int64(1)))
	}
	for err == nil && !s.Evicted && s.HostID != "" {
		if err = backoff.Sleep(ctx, 20*time.Millisecond); err == nil {
			s, err = u.API.GetSandbox(ctx, u.sandbox)
		}
	}
	if err == nil && s.Evicted {
		u.note(history.Durable, 0)
	}
	return err
}

func (u *user) storeVolume(ctx context.Context) error {
	u.deleting = u.sandbox != ""
	if err := u.finishDelete(ctx); err != nil {
		return err
	}
	_, err := u.API.PersistVolume(ctx, u.volume)
	if err == nil {
		u.record(u.volume, history.Durable, 0, "")
	}
	return err
}
