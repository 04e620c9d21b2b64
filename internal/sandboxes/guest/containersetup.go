package guest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// restTime is how long the guest waits for its sandbox to be paused.
const restTime = 30 * time.Second

// savedContainer is what a lasting container needs after a restart of its guest.
type savedContainer struct {
	Spec    containerlink.Spec
	State   containerlink.State
	Entries int64 // of its log
}

func (g *Guest) newContainer(spec containerlink.Spec) *container {
	c := &container{g: g, spec: spec, size: spec.Size, mounts: make([]containerMount, len(spec.Mounts))}
	c.changed.L = &c.mu
	return c
}

// stateDirs returns the places for a container's files. The second serves a read-only root.
func (g *Guest) stateDirs() []string {
	return []string{filepath.Join(g.root, containerlink.StateDir), filepath.Join(g.root, "run", containerlink.StateDir)}
}

// createContainer serves containerlink.PathCreate. A sandbox keeps its first container.
func (g *Guest) createContainer(w http.ResponseWriter, r *http.Request) {
	var spec containerlink.Spec
	err := readJSON(r, "container", maxContainerRequest, &spec)
	if err == nil && len(spec.Command) == 0 {
		err = badInput("a container needs a command")
	}
	g.revival.Lock()
	defer g.revival.Unlock()
	c := g.container.Load()
	if err == nil && c == nil {
		c = g.newContainer(spec)
		err = cmp.Or(c.createFiles(), c.setUp())
	}
	if err != nil {
		httpError(w, err)
		return
	}
	g.container.Store(c)
	c.mu.Lock()
	c.save()
	record, _ := c.inspect(r.Context(), struct{}{}) // it never fails
	c.mu.Unlock()
	writeJSON(w, http.StatusOK, record)
}

// createFiles makes the container's log. Unless the container is lasting, nothing of that stays visible.
func (c *container) createFiles() (err error) {
	for _, c.dir = range c.g.stateDirs() {
		if err = errors.Join(os.RemoveAll(c.dir), os.MkdirAll(c.dir, 0o700)); err == nil {
			break
		}
	}
	if err == nil {
		c.log.file, err = os.OpenFile(filepath.Join(c.dir, "log"), os.O_RDWR|os.O_CREATE, 0o600)
	}
	if err == nil && !c.spec.Lasting {
		err = os.RemoveAll(c.dir)
	}
	return fileError(c.dir, err)
}

// setUp does what each new guest must do for the container.
func (c *container) setUp() error {
	if err := c.resolveMountPoints(); err != nil {
		return err
	}
	if err := os.MkdirAll(c.spec.Dir, 0o755); err != nil { //nolint:gosec // every user of the container may enter it
		return fileError(c.spec.Dir, err)
	}
	if c.spec.OpenFiles[1] != 0 {
		if err := limitOpenFiles(syscall.Rlimit{Cur: c.spec.OpenFiles[0], Max: c.spec.OpenFiles[1]}); err != nil {
			return err
		}
	}
	if len(c.spec.Hosts) == 0 {
		return nil
	}
	file := filepath.Join(c.g.root, "etc", "hosts")
	text, err := readSmall(file)
	for _, h := range c.spec.Hosts {
		if line := cmp.Or(h.Address, "127.0.0.1") + "\t" + h.Name + "\n"; !strings.Contains("\n"+string(text), "\n"+line) {
			text = append(text, line...)
		}
	}
	if err == nil {
		err = writeSmall(file, text)
	}
	return fileError(file, err)
}

// limitOpenFiles sets the guest's own limit, which every process inherits.
func limitOpenFiles(want syscall.Rlimit) error {
	var have syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &have); err != nil {
		return err
	}
	if want.Max > have.Max {
		return badInput("the sandbox's host allows only %d open files, not %d", have.Max, want.Max)
	}
	return syscall.Setrlimit(syscall.RLIMIT_NOFILE, &want)
}

// prepareRun gives a run the directories that it would have under Docker.
func (c *container) prepareRun() error {
	for _, dir := range c.spec.Scratch {
		if c.state.Exits == 0 {
			break
		}
		if err := c.empty(dir); err != nil {
			return fileError(dir, err)
		}
	}
	return fileError(c.spec.Dir, os.MkdirAll(c.spec.Dir, 0o755)) //nolint:gosec // as in setUp; a mount may have hidden it
}

// empty removes the entries of a directory, except the container's own files and the ways to its other mounts.
func (c *container) empty(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		switch name := filepath.Join(dir, entry.Name()); {
		case name == c.dir || c.isMountPoint(name):
		case entry.IsDir() && len(c.mountsBelow(name)) > 0:
			err = errors.Join(err, c.empty(name))
		default:
			err = errors.Join(err, os.RemoveAll(name))
		}
	}
	return err
}

// save writes the record of a lasting container. Like the log, it must be whole, so a failure fails the container. It needs c.mu.
func (c *container) save() {
	if !c.spec.Lasting {
		return
	}
	text, err := json.Marshal(savedContainer{c.spec, c.state, c.log.entries})
	file := filepath.Join(c.dir, "record")
	err = cmp.Or(err, os.MkdirAll(c.dir, 0o700), os.WriteFile(file+".new", text, 0o600))
	if err == nil {
		err = os.Rename(file+".new", file)
	}
	if err != nil && c.state.LogError == "" {
		c.state.LogError = "the container's status could not be stored: " + err.Error()
		c.publish()
	}
}

// findContainer returns the sandbox's container, which an earlier guest may have left in its files.
func (g *Guest) findContainer() (*container, error) {
	g.revival.Lock()
	defer g.revival.Unlock()
	if c := g.container.Load(); c != nil {
		return c, nil
	}
	for _, dir := range g.stateDirs() {
		var saved savedContainer
		if text, err := os.ReadFile(filepath.Join(dir, "record")); err != nil || json.Unmarshal(text, &saved) != nil {
			continue
		}
		c := g.newContainer(saved.Spec)
		c.dir = dir
		if err := cmp.Or(c.revive(saved), c.setUp()); err != nil {
			return nil, err
		}
		g.container.Store(c)
		return c, nil
	}
	return nil, apiErrorf(connect.CodeNotFound, fault.NotFound, "the sandbox has no container")
}

// revive continues from a saved container, which has stopped with its guest.
func (c *container) revive(saved savedContainer) error {
	s := &c.state
	*s = saved.State
	s.Version, s.Readers, s.Resting = time.Now().UnixMicro(), 0, false // Clients may have seen later versions than the saved one.
	if s.Running {
		s.Running, s.Paused, s.PID, s.Interrupted = false, false, 0, true
		s.ExitCode, s.FinishedAt = 128+int(syscall.SIGKILL), time.Now().UTC()
		s.Exits++
	}
	if err := c.log.reopen(filepath.Join(c.dir, "log")); err != nil {
		return fileError(c.dir, err)
	}
	if c.log.entries < saved.Entries {
		s.LogError = "the container has deleted or damaged its own log in " + c.dir
	}
	c.save()
	return nil
}

// rest prepares a stopped container that has no readers for a pause of its sandbox.
func (c *container) rest(_ context.Context, r containerlink.Rest) (containerlink.State, error) {
	c.state.Resting = c.state.Resting && r.Resting
	if r.Resting && c.spec.Lasting && !c.state.Running && c.state.Readers == 0 && !c.state.Resting {
		c.save()
		c.state.Resting = true
		time.AfterFunc(restTime, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.state.Resting = false
		})
	}
	return c.state, nil
}

// checkAwake holds off the calls whose effect a pause would undo. Clients repeat them.
func (c *container) checkAwake(path string) error {
	if c.state.Resting && (path == containerlink.PathStart || path == containerlink.PathOpen || path == containerlink.PathMount) {
		return apiErrorf(connect.CodeAborted, fault.GuestUnreachable, "the container's sandbox is about to be paused")
	}
	return nil
}
