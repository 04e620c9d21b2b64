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

	starting sync.Mutex // held during a start or a restart
	ending   sync.Mutex // held while the end of a run is examined
	mirrors  *mirrors   // nil unless this server has created the container, and that has bind mounts
	rest     rest

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at each change
	phase   phase
	cause   error // how Paddock has failed it
	state   containerlink.State
	ports   *publishedPorts // nil unless this server started the current run
	execs   int             // in progress
	readers int             // of this server, which have output to fetch
}

func (s *Server) newContainer(sandbox *client.Sandbox) *container {
	c := &container{s: s, id: sandbox.Labels[labelID], name: sandbox.Labels[labelName], sandbox: sandbox, changed: make(chan struct{}), phase: lifecycle.Initial()}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.guest = newGuest(c.ctx, s.API, sandbox)
	return c
}

// connect makes the first call of the guest, whose response describes the container.
func (c *container) connect(ctx context.Context, path string, in any) error {
	var record containerlink.Record
	err := c.reach(ctx, func() error { return c.guest.call(ctx, path, in, &record) })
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
	c.hostname = cmp.Or(c.Config.Hostname, record.Hostname)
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
		done, changed, err := !c.phase.isFailure() && ready(), c.changed, c.unusable()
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
	case c.phase.isFailure():
		return errorf(http.StatusInternalServerError, "Paddock failed container %s, so its results are not valid: %v", c.name, c.cause)
	case c.phase == removed:
		return noSuchContainer(c.id)
	}
	return nil
}

// failed returns an error if Paddock has failed the container.
func (c *container) failed() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.phase.isFailure() {
		return nil
	}
	return c.unusable()
}

func (c *container) isRemoved() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == removed
}

// use notes that a client depends on the container, so that a failure of it becomes one of the server.
func (c *container) use() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.step(onUse):
	case c.phase == failed:
		c.s.recordFailure(c.name, c.cause)
	default:
		c.s.beginTrial(c, "")
		c.afterChange()
	}
	return c.unusable()
}

// awaitsCleanup reports whether a client of this server has used the container, and has not removed it.
func (c *container) awaitsCleanup() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == used || c.phase == removing || c.phase == deleting
}

// lose handles an error after which the container's results cannot be trusted. Unless a client has removed
// the container, it has failed for good. lose returns the error of this call and of all later ones.
func (c *container) lose(cause error) error {
	if c.s.ctx.Err() != nil {
		return errorf(http.StatusServiceUnavailable, "paddock docker is stopping")
	}
	c.mu.Lock()
	expected := c.phase == deleting || c.phase == discarding
	c.mu.Unlock()
	if errors.Is(cause, errRemoved) || expected && errors.Is(cause, fault.SandboxGone) {
		c.forget()
	}
	if !expected && (errors.Is(cause, errRemoved) || errors.Is(cause, fault.SandboxGone)) {
		defer c.trial().conclude()
	}
	return c.fail(cause)
}

// fail is the part of lose that also applies while the server is stopping.
func (c *container) fail(cause error) (err error) {
	c.update(func() {
		defer func() { err = c.unusable() }()
		if !c.step(onFail) {
			return
		}
		// A server that only looks on may have lost its own connection, which says nothing about the container.
		c.cause = cause
		if c.phase == failed {
			c.s.recordFailure(c.name, cause)
			if _, shared := errors.AsType[sharedError](cause); !shared {
				go c.shareFailure(c.s.track())
			}
		}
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
		c.step(onGone)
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
	return c.settle(ctx, c.reach(ctx, func() error { return c.guest.call(ctx, path, in, out) }))
}

// change makes a call whose response is the container's state.
func (c *container) change(ctx context.Context, path string, in any) (state containerlink.State, err error) {
	known := c.current()
	if err := c.call(ctx, path, in, &state); err != nil {
		return state, err
	}
	return state, c.accept(known, state)
}

// accept takes the state that the guest has sent in response to a call that began when another was known.
func (c *container) accept(known, state containerlink.State) error {
	if state.Version < known.Version || state.Exits < known.Exits {
		return c.lose(fault.New(fault.StateConflict, "sandbox %s was restored to an earlier state", c.sandbox.SandboxID))
	}
	c.observe(state)
	return c.failed()
}

// poll asks for the container's state once its version differs. It does not wake a sandbox whose state is in its labels.
func (c *container) poll(ctx context.Context, version int64) (state containerlink.State, err error) {
	known := c.current()
	err = c.guest.call(ctx, containerlink.PathWatch, containerlink.Watch{Version: version}, &state)
	sleeper, asleep := errors.AsType[asleepError](err)
	c.setAsleep(asleep)
	if !asleep {
		if err := c.settle(ctx, err); err != nil {
			return state, err
		}
		return state, c.accept(known, state)
	}
	state, noted := notedState(sleeper.sandbox)
	switch state.Version = known.Version; {
	case noted:
		return state, c.accept(known, state)
	case known.Running:
		return state, c.lose(errExpired)
	}
	return known, nil
}

// refresh asks for the container's state.
func (c *container) refresh(ctx context.Context) (containerlink.State, error) { return c.poll(ctx, -1) }

// current returns the last known state.
func (c *container) current() containerlink.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state
}

// watch follows the container's state for as long as the container lasts.
func (c *container) watch() {
	c.observe(c.current())
	for c.await(c.ctx, func() bool { return !c.rest.asleep }) == nil && c.ctx.Err() == nil {
		if _, err := c.poll(c.ctx, c.current().Version); err != nil {
			_ = c.lose(err) // later calls report it
		}
	}
}

// observe takes a state from the guest. Clients learn of the end of a run only after that has been examined.
func (c *container) observe(state containerlink.State) {
	var cause error
	switch {
	case state.LogError != "":
		cause = fault.New(fault.OutputLost, "%s", fault.Clip(state.LogError, 500))
	case state.Exits > c.current().Exits:
		c.ending.Lock()
		defer c.ending.Unlock()
		if known := c.current(); state.Exits > known.Exits {
			cause = c.examineEnd(known, state)
		}
	}
	if cause != nil {
		_ = c.lose(cause) // later calls report it
	}
	c.update(func() {
		if c.phase != removed && state.Version >= c.state.Version && state.Exits >= c.state.Exits {
			c.state = state
			c.afterChange()
		}
	})
}

// examineEnd copies back what a run has left in its bind mounts, unless the run would not have ended so under Docker.
func (c *container) examineEnd(known, state containerlink.State) error {
	if state.Interrupted && known.Running {
		return fault.New(fault.RuntimeFailed, "its sandbox %s was restarted from its files", c.sandbox.SandboxID)
	}
	if state.StraySignal != 0 && !(state.StraySignal == sigkill && c.ranOutOfMemory()) {
		return fault.New(fault.RuntimeFailed, "signal %d has ended its main process, which Docker would have protected as PID 1", state.StraySignal)
	}
	return c.syncMounts(true)
}

func (c *container) ranOutOfMemory() bool {
	usage, _ := retry(c.ctx, patience, func() ([]client.SandboxUsage, error) { // Without an answer, the container fails.
		return c.s.API.GetSandboxUsage(c.ctx, c.sandbox.SandboxID)
	})
	return len(usage) == 1 && usage[0].OOMKills > 0
}

// afterChange does what follows the end of a run. It needs c.mu.
func (c *container) afterChange() {
	if c.ports != nil && c.ports.exits != c.state.Exits {
		c.ports.close()
		c.ports = nil
	}
	switch {
	case c.state.Running:
	case !c.Host.AutoRemove:
		c.restLater()
	case c.state.Exits > 0 && c.phase == used:
		go c.autoRemove(c.s.beginCleanup())
	}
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
