package dockerapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	defaultStopSeconds = 10
	// drainTimeout is how long a removal waits for execs, and for other servers, to pass on the container's last output.
	drainTimeout = 2 * time.Second
	// killTimeout is how long a forced removal waits for the guest. The sandbox's end kills the processes anyway.
	killTimeout = 3 * time.Second
)

func (c *container) notRunning() error { return conflict("container %s is not running", c.id) }

func (c *container) serveStart(w http.ResponseWriter, r request) error {
	if err := readBody(r, &struct{}{}); err != nil {
		return err
	}
	c.starting.Lock()
	defer c.starting.Unlock()
	state, err := c.refresh(r.Context())
	switch {
	case err != nil:
		return err
	case state.Paused:
		return conflict("cannot start a paused container, try unpause instead")
	case state.Running:
		return reply(w, http.StatusNotModified, nil)
	case c.Host.AutoRemove && state.Exits > 0:
		return errBeingRemoved
	}
	if err := c.start(r.Context(), state); err != nil {
		return err
	}
	return reply(w, http.StatusNoContent, nil)
}

var errBeingRemoved = conflict("container is marked for removal and cannot be started")

// serveRestart keeps a container with --rm, as Docker does.
func (c *container) serveRestart(w http.ResponseWriter, r request) error {
	c.starting.Lock()
	defer c.starting.Unlock()
	if err := c.checkMirrors(); err != nil {
		return err
	}
	stopped, err := c.stop(r)
	switch {
	case err != nil:
	case !stopped && c.Host.AutoRemove && c.current().Exits > 0:
		err = errBeingRemoved
	default:
		err = c.start(r.Context(), c.current())
	}
	if err != nil {
		return err
	}
	return reply(w, http.StatusNoContent, nil)
}

// start begins a run of a container that is stopped in that state. It needs c.starting. ctx bounds only the wait for capacity.
func (c *container) start(ctx context.Context, state containerlink.State) (err error) {
	if c.isAsleep() {
		err = c.call(ctx, containerlink.PathWatch, containerlink.Watch{Version: -1}, nil)
	}
	if err == nil {
		err = c.beginMounts(state.Exits)
	}
	if err != nil {
		return err
	}
	mayBeNoted := !c.Host.AutoRemove && (state.Exits > 0 || time.Since(c.Created) > lifetime/2)
	start := containerlink.Start{Exits: state.Exits}
	ports, listenErr := c.publish(state.Exits)
	if listenErr != nil {
		start.Failure = listenErr.Error()
	} else if start.Ports, err = json.Marshal(ports.bound); err != nil {
		return err
	}
	c.update(func() { c.ports = ports })
	if state, err = c.change(c.ctx, containerlink.PathStart, start); err != nil {
		return err
	}
	if mayBeNoted {
		if err := c.setLabel(c.ctx, labelExit, ""); err != nil {
			return c.lose(err)
		}
	}
	if listenErr == nil && state.Failure != "" {
		return invalid("%s", startFailure(c.Config.command()[0], state.ExitCode, state.Failure))
	}
	return listenErr
}

// startFailure explains why a process did not start. Docker's CLI derives its exit status from these words.
func startFailure(program string, exitCode int, cause string) string {
	switch exitCode {
	case containerlink.ExitNotFound:
		cause = "executable file not found (" + cause + ")"
	case containerlink.ExitDenied:
		cause = "permission denied (" + cause + ")"
	}
	return "unable to start container process: exec: " + strconv.Quote(program) + ": " + cause
}

func (c *container) signal(ctx context.Context, number int) error {
	_, err := c.change(ctx, containerlink.PathSignal, containerlink.Signal{ID: rand.Text(), Number: number})
	return err
}

// terminate sends a signal, and waits until the run that state describes has ended.
func (c *container) terminate(ctx context.Context, state containerlink.State, signal int) error {
	if err := c.signal(ctx, signal); err != nil && !c.isRemoved() {
		return err
	}
	return c.await(ctx, func() bool { return c.state.Exits > state.Exits || c.phase == removed })
}

func (c *container) serveStop(w http.ResponseWriter, r request) error {
	stopped, err := c.stop(r)
	switch {
	case err != nil:
		return err
	case !stopped:
		return reply(w, http.StatusNotModified, nil)
	}
	return reply(w, http.StatusNoContent, nil)
}

// stop ends the container's run, and reports whether there was one.
func (c *container) stop(r request) (stopped bool, _ error) {
	defer c.s.beginCleanup()()
	signal, err := parseSignal(cmp.Or(r.param("signal"), c.Config.StopSignal), sigterm)
	if err != nil {
		return false, err
	}
	seconds := *cmp.Or(c.Config.StopTimeout, new(defaultStopSeconds))
	if text := r.param("t"); text != "" {
		if seconds, err = strconv.Atoi(text); err != nil {
			return false, invalid("the timeout %.30q is not a number of seconds", text)
		}
	}
	state, err := c.refresh(r.Context())
	if err != nil || !state.Running {
		return false, err
	}
	// As in Docker, a stop goes on when its caller leaves.
	if err := c.signal(c.ctx, signal); err != nil && !c.isRemoved() {
		return false, err
	}
	grace := c.s.ctx
	if seconds >= 0 {
		var cancel context.CancelFunc
		grace, cancel = context.WithTimeout(grace, time.Duration(min(seconds, 1<<30))*time.Second)
		defer cancel()
	}
	err = c.await(grace, func() bool { return c.state.Exits > state.Exits || c.phase == removed })
	if errors.Is(err, context.DeadlineExceeded) {
		err = c.terminate(c.s.ctx, state, sigkill)
	}
	return true, err
}

func (c *container) serveKill(w http.ResponseWriter, r request) error {
	defer c.s.beginCleanup()()
	signal, err := parseSignal(r.param("signal"), sigkill)
	if err != nil {
		return err
	}
	state, err := c.refresh(r.Context())
	switch {
	case err != nil:
	case !state.Running:
		err = conflict("cannot kill container: %s: %v", r.ref, c.notRunning())
	case signal == sigkill:
		err = c.terminate(r.Context(), state, signal)
	default:
		err = c.signal(r.Context(), signal)
	}
	if err != nil {
		return err
	}
	return reply(w, http.StatusNoContent, nil)
}

// serveWait sends the response's header at once, which tells the client that it may start the container.
func (c *container) serveWait(w http.ResponseWriter, r request) error {
	before, err := c.refresh(r.Context())
	if err != nil {
		return err
	}
	var ready func() bool
	switch condition := r.param("condition"); condition {
	case "", "not-running":
		ready = func() bool { return !before.Running || c.state.Exits > before.Exits }
	case "next-exit":
		ready = func() bool { return c.state.Exits > before.Exits || c.phase == removed }
	case "removed":
		ready = func() bool { return c.phase == removed }
	default:
		return invalid("invalid condition: %.30q", condition)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).Flush() // the client may have left
	if err = c.await(r.Context(), ready); err == nil {
		c.trial().check(patience)
		err = c.failed()
	}
	if err != nil {
		// A body with any status could pass for a result. Docker's CLI prints one that is not JSON, and docker-py raises.
		_, _ = io.WriteString(w, err.Error())
		return nil //nolint:nilerr // the response has begun
	}
	_ = json.NewEncoder(w).Encode(object{"StatusCode": c.current().ExitCode}) // the client may have left
	return nil
}

func (c *container) servePause(w http.ResponseWriter, r request) error {
	return c.setPaused(w, r, true)
}

func (c *container) serveUnpause(w http.ResponseWriter, r request) error {
	return c.setPaused(w, r, false)
}

func (c *container) setPaused(w http.ResponseWriter, r request, paused bool) error {
	state, err := c.refresh(r.Context())
	switch {
	case err != nil:
	case !paused && !state.Paused:
		err = conflict("Container %s is not paused", c.id)
	case !state.Running:
		err = c.notRunning()
	case paused && state.Paused:
		err = conflict("container %s is already paused", c.id)
	default:
		_, err = c.change(r.Context(), containerlink.PathPause, containerlink.Pause{Paused: paused})
	}
	if err != nil {
		return err
	}
	return reply(w, http.StatusNoContent, nil)
}

// terminalSize reads the parameters of a resize.
func terminalSize(r request) (containerlink.Size, error) {
	rows, rowsErr := strconv.ParseUint(r.param("h"), 10, 16)
	columns, columnsErr := strconv.ParseUint(r.param("w"), 10, 16)
	if rowsErr != nil || columnsErr != nil {
		return containerlink.Size{}, invalid("h and w must be numbers from 0 to 65535")
	}
	return containerlink.Size{Rows: uint32(rows), Columns: uint32(columns)}, nil
}

func (c *container) serveResize(w http.ResponseWriter, r request) error {
	size, err := terminalSize(r)
	if err != nil {
		return err
	}
	state, err := c.change(r.Context(), containerlink.PathResize, size)
	if err != nil {
		return err
	}
	if !state.Running {
		return c.notRunning()
	}
	return reply(w, http.StatusOK, nil)
}

// removeContainer also removes a container that has failed, or whose guest does not respond.
func (s *Server) removeContainer(w http.ResponseWriter, r request) error {
	defer s.beginCleanup()()
	c, sandbox, err := s.locate(r.Context(), r.ref)
	if err != nil {
		return err
	}
	ctx := r.Context()
	if r.flag("force") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, killTimeout)
		defer cancel()
	}
	if sandbox != nil && isAsleep(sandbox) { // It has stopped, and has no readers.
		c = cmp.Or(c, s.newContainer(sandbox))
		c.update(func() { c.step(onRemove) })
	} else if c == nil {
		if c, err = s.adopt(ctx, sandbox); err != nil {
			if !r.flag("force") && !errors.Is(err, fault.NotFound) {
				return err
			}
			c = s.newContainer(sandbox)
			_ = c.fail(err) // the removal goes on
		}
	}
	if c.failed() == nil && (sandbox == nil || !isAsleep(sandbox)) {
		if err := c.prepareRemoval(ctx, r.flag("force")); err != nil {
			return err
		}
	}
	if err := c.remove(s.ctx); err != nil {
		return err
	}
	return reply(w, http.StatusNoContent, nil)
}

// prepareRemoval ends the container's processes if force allows that, and lets clients read their last output.
func (c *container) prepareRemoval(ctx context.Context, force bool) error {
	state, err := c.refresh(ctx)
	switch {
	case c.isRemoved():
		return noSuchContainer(c.id)
	case err != nil && !force && c.failed() == nil:
		return err // The container may be running.
	case err != nil:
		return nil //nolint:nilerr // a container that has failed can be removed
	case state.Running && !force:
		return conflict(`cannot remove container "/%s": container is %s: stop the container before removing or force remove`, c.name, status(state))
	}
	c.update(func() { c.step(onRemove) })
	if c.mirrors != nil { // The last changes to its mounts may take longer.
		ctx = c.ctx
	}
	if state.Running {
		_ = c.terminate(ctx, state, sigkill) // the end of the sandbox does the same
	}
	if !c.current().Running { // This server's readers copy the log at Paddock's pace, whatever their clients do.
		_ = c.await(c.ctx, func() bool { return c.readers == 0 })
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	_ = c.await(ctx, func() bool { return c.execs == 0 && (c.state.Readers == 0 || !state.Running && state.Exits == 0) })
	return nil
}

// autoRemove removes a container with --rm, once its clients have all of its output.
func (c *container) autoRemove(done func()) {
	defer done()
	var due bool
	c.starting.Lock() // A restart may be in progress.
	c.update(func() { due = !c.state.Running && c.step(onRemove) })
	c.starting.Unlock()
	if !due || c.await(c.s.ctx, func() bool { return c.state.Readers == 0 && c.execs == 0 }) != nil {
		return
	}
	c.trial().check(patience) // A client that waits for the removal must not get the status of a failed container.
	if err := c.remove(c.s.ctx); err != nil {
		_ = c.lose(err) // a client may be waiting for the removal
	}
}

// remove deletes the container's sandbox.
func (c *container) remove(ctx context.Context) error {
	api, id := c.s.API, c.sandbox.SandboxID
	_, err := retry(ctx, patience, func() (struct{}, error) {
		labels := c.labels(true)
		latest, err := api.GetSandbox(ctx, id)
		if transient(err) {
			return struct{}{}, err
		}
		if err == nil && sharedFailure(latest) != nil { // An update replaces all labels.
			(*labels)[labelFailed] = latest.Labels[labelFailed]
			_ = c.lose(sharedFailure(latest)) // the removal goes on
		}
		_, err = api.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, Labels: labels})
		if transient(err) && !errors.Is(err, fault.HostUnreachable) {
			return struct{}{}, err
		}
		c.update(func() { c.step(onDelete) })
		err = api.DeleteSandbox(ctx, id)
		// The master finishes a delete whose host is unreachable, and the name is free already.
		if errors.Is(err, fault.HostUnreachable) || errors.Is(err, fault.SandboxNotFound) || errors.Is(err, fault.SandboxGone) {
			err = nil
		}
		return struct{}{}, err
	})
	if err == nil {
		c.forget()
		c.trial().conclude()
	}
	return err
}
