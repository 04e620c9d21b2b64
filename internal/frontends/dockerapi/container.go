package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// container is this server's view of a container.
type container struct {
	s        *Server
	id, name string
	sandbox  *client.Sandbox // as it was when the server first saw it
	guest    *guest
	ctx      context.Context // ends when the container is removed or has failed, or the server stops
	cancel   context.CancelFunc

	details  // these two are set by load
	hostname string

	starting sync.Mutex // held during a start

	mu       sync.Mutex
	changed  chan struct{} // closed and replaced at each change
	state    containerlink.State
	ports    *publishedPorts // nil unless this server started the current run
	execs    int             // in progress
	removing bool            // this server has begun to remove it
	deleting bool            // and has asked the master to delete its sandbox
	removed  bool
	failure  error // how Paddock has failed it
	used     bool  // a client of this server has done more than look at it
}

func (s *Server) newContainer(sandbox *client.Sandbox) *container {
	c := &container{s: s, id: sandbox.Labels[labelID], name: sandbox.Labels[labelName], sandbox: sandbox, changed: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.guest = newGuest(c.ctx, s.API, sandbox)
	return c
}

// connect makes the first call of the guest, whose response describes the container.
func (c *container) connect(ctx context.Context, path string, in any) error {
	var record containerlink.Record
	err := c.guest.call(ctx, path, in, &record)
	switch {
	case err == nil:
		return c.load(record)
	case ctx.Err() != nil && c.guest.down.Load():
		return errAbandoned
	}
	return err
}

// load takes what the guest knows about the container.
func (c *container) load(record containerlink.Record) error {
	if digest(record.Spec.Details) != c.id || json.Unmarshal(record.Spec.Details, &c.details) != nil {
		return fault.New(fault.RuntimeFailed, "sandbox %s does not hold container %s", c.sandbox.SandboxID, c.name)
	}
	c.hostname = record.Hostname
	c.state = record.State
	return nil
}

// update makes a change, and wakes those who wait for one.
func (c *container) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

// await waits until ready, which runs with c.mu held, returns true. It fails if the container is removed or fails first.
func (c *container) await(ctx context.Context, ready func() bool) error {
	for {
		c.mu.Lock()
		done, changed, err := c.failure == nil && ready(), c.changed, c.unusable()
		c.mu.Unlock()
		if done {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unusable returns the error of every call on a container that has failed or is gone. It needs c.mu.
func (c *container) unusable() error {
	switch {
	case c.failure != nil:
		return errorf(http.StatusInternalServerError, "Paddock failed container %s, so its results are not valid: %v", c.name, c.failure)
	case c.removed:
		return noSuchContainer(c.id)
	}
	return nil
}

// failed returns an error if Paddock has failed the container.
func (c *container) failed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		return nil
	}
	return c.unusable()
}

func (c *container) isRemoved() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.removed
}

// use notes that a client depends on the container, so that a failure of it becomes one of the server.
func (c *container) use() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.used && c.failure != nil {
		c.s.recordFailure(c.name, c.failure)
	}
	if !c.used && !c.removed {
		c.s.beginTrial(c, "")
	}
	c.used = true
	return c.unusable()
}

// awaitsCleanup reports whether a client of this server has used the container, and has not removed it.
func (c *container) awaitsCleanup() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used && c.unusable() == nil
}

// lose handles an error after which the container's results cannot be trusted. Unless a client has removed
// the container, it has failed for good. lose returns the error of this call and of all later ones.
func (c *container) lose(cause error) error {
	if c.s.ctx.Err() != nil {
		return errorf(http.StatusServiceUnavailable, "paddock docker is stopping")
	}
	c.mu.Lock()
	deleting := c.deleting
	c.mu.Unlock()
	if errors.Is(cause, errRemoved) || deleting && errors.Is(cause, fault.SandboxGone) {
		c.forget()
	}
	if !deleting && (errors.Is(cause, errRemoved) || errors.Is(cause, fault.SandboxGone)) {
		defer c.trial().conclude()
	}
	return c.fail(cause)
}

// fail is the part of lose that also applies while the server is stopping.
func (c *container) fail(cause error) (err error) {
	c.update(func() {
		if c.unusable() == nil {
			c.failure = cause
			if c.used {
				c.s.recordFailure(c.name, cause)
			}
			// A server that only looks on may have lost its own connection, which says nothing about the container.
			if _, shared := errors.AsType[sharedError](cause); c.used && !shared {
				go c.shareFailure(c.s.track())
			}
		}
		err = c.unusable()
	})
	c.cancel()
	return err
}

// failIfAbandoned fails the container if the client of a call has given up while Paddock could not reach the
// sandbox. That client would take the outage for a timeout of its own command.
func (c *container) failIfAbandoned(r request) {
	if r.Context().Err() != nil && (c.guest.down.Load() || c.s.masterIsDown()) {
		_ = c.fail(errAbandoned) // later calls report it
	}
}

// forget records that the container's sandbox is gone, at a client's request.
func (c *container) forget() {
	c.s.mu.Lock()
	delete(c.s.containers, c.id)
	c.s.mu.Unlock()
	c.update(func() {
		c.removed = true
		if c.state.Running {
			c.state = containerlink.State{Version: c.state.Version, Exits: c.state.Exits + 1, ExitCode: *cmp.Or(c.guest.finalCode.Load(), new(exitKilled))}
		}
		c.ports.close()
	})
	c.cancel()
}

// settle turns the result of a call of the guest into that of a call of the API.
func (c *container) settle(ctx context.Context, err error) error {
	_, answered := errors.AsType[guestError](err)
	switch {
	case err == nil:
		return nil
	case c.ctx.Err() == nil && ctx.Err() != nil: // The caller has left.
		return ctx.Err()
	case answered && !transient(err) && !errors.Is(err, fault.NotFound) && !errors.Is(err, fault.OutputLost):
		return err // The guest has refused the request.
	}
	return c.lose(err)
}

// call makes a call of containerlink.
func (c *container) call(ctx context.Context, path string, in, out any) error {
	return c.settle(ctx, c.guest.call(ctx, path, in, out))
}

// change makes a call whose response is the container's state.
func (c *container) change(ctx context.Context, path string, in any) (state containerlink.State, err error) {
	known := c.current().Version
	if err := c.call(ctx, path, in, &state); err != nil {
		return state, err
	}
	if state.Version < known {
		return state, c.lose(fault.New(fault.StateConflict, "sandbox %s was restored to an earlier state", c.sandbox.SandboxID))
	}
	c.observe(state)
	return state, nil
}

// refresh asks the guest for the container's state.
func (c *container) refresh(ctx context.Context) (containerlink.State, error) {
	return c.change(ctx, containerlink.PathWatch, containerlink.Watch{Version: -1})
}

// current returns the last known state.
func (c *container) current() containerlink.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// watch follows the container's state for as long as the container lasts.
func (c *container) watch() {
	c.observe(c.current())
	for c.ctx.Err() == nil {
		if _, err := c.change(c.ctx, containerlink.PathWatch, containerlink.Watch{Version: c.current().Version}); err != nil {
			_ = c.lose(err) // later calls report it
		}
	}
}

// observe takes a state from the guest, and does what follows the end of a run.
func (c *container) observe(state containerlink.State) {
	c.update(func() {
		if c.removed || state.Version < c.state.Version {
			return
		}
		c.state = state
		if c.ports != nil && c.ports.exits != state.Exits {
			c.ports.close()
			c.ports = nil
		}
		if c.Host.AutoRemove && state.Exits > 0 && !c.removing {
			c.removing = true
			go c.autoRemove(c.s.beginCleanup())
		}
	})
}

// status returns Docker's name for a state.
func status(s containerlink.State) string {
	switch {
	case s.Paused:
		return "paused"
	case s.Running:
		return "running"
	case s.StartedAt.IsZero():
		return "created"
	}
	return "exited"
}
