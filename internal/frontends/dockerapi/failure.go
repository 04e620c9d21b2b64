package dockerapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

var errAbandoned = fault.New(fault.GuestUnreachable, "a client gave up while Paddock was unreachable")

// blame records the error of a call that has no container to fail, such as a create. If the call's client has left,
// it does so only during an outage, which that client would take for a timeout of its own work.
func (s *Server) blame(ctx context.Context, name string, err error) {
	switch {
	case ctx.Err() == nil:
		s.recordFailure(name, err)
	case errors.Is(err, errAbandoned) || s.masterIsDown():
		s.recordFailure(name, errAbandoned)
	}
}

// masterIsDown asks the master once, because the client library hides the first seconds of an outage by retrying.
func (s *Server) masterIsDown() bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), revokeTimeout)
	defer cancel()
	_, err := s.API.With(client.WithRetryTime(0)).WhoAmI(ctx)
	return transient(err)
}

// labels returns the labels of the container's sandbox, with what this server knows of its failure and its removal.
func (c *container) labels(removing bool) *map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	labels := maps.Clone(c.sandbox.Labels)
	delete(labels, labelExit) // It may be out of date.
	if c.phase == failed && labels[labelFailed] == "" {
		labels[labelFailed] = fault.Of(c.cause).Name
	}
	switch {
	case removing && c.state.Running:
		labels[labelRemoved] = strconv.Itoa(exitKilled)
	case removing:
		labels[labelRemoved] = strconv.Itoa(c.state.ExitCode)
	}
	return &labels
}

// shareFailure tells other servers that the container has failed. The cause is often an outage, so it keeps trying
// until the container would have expired, or until shortly after the server has stopped.
func (c *container) shareFailure(done func()) {
	defer done()
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.s.ctx))
	defer cancel()
	defer context.AfterFunc(c.s.ctx, func() { time.AfterFunc(revokeTimeout, cancel) })()
	_, _ = retry(ctx, lifetime, func() (*client.Sandbox, error) { // The sandbox may have ended, which tells them as well.
		return c.s.API.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: c.sandbox.SandboxID, Labels: c.labels(false)})
	})
	// Lists leave the container out, so it must not keep its name for a week. If this fails, a create can still take that name.
	_, _ = c.s.API.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: c.sandbox.SandboxID, Timeout: client.Seconds(lifetime), OnTimeout: client.OnTimeoutKill})
}

// discardFailed removes a container with --rm that has failed under this server's clients.
func (c *container) discardFailed() {
	c.mu.Lock()
	own := c.phase == failed
	c.mu.Unlock()
	if own && c.Host.AutoRemove {
		ctx, cancel := context.WithTimeout(c.s.ctx, killTimeout)
		defer cancel()
		_ = c.remove(ctx) // otherwise it expires
	}
}

// learnFailures looks once more for failures that other servers have noted on the containers that this one still uses.
func (s *Server) learnFailures() {
	if slices.ContainsFunc(s.known(), (*container).awaitsCleanup) {
		ctx, cancel := context.WithTimeout(s.ctx, revokeTimeout)
		defer cancel()
		_, _ = s.sandboxes(ctx, "") // If the master is away, the other servers still report their failures.
	}
}

// sharedFailure returns the failure that a server has noted in a sandbox's labels, or nil.
func sharedFailure(sandbox *client.Sandbox) error {
	if sandbox.Labels[labelFailed] == "" {
		return nil
	}
	return sharedError(sandbox.Labels[labelFailed])
}

// sharedError is the code of a failure that another server has seen.
type sharedError string

func (e sharedError) Error() string {
	return "another `paddock docker` has seen it fail (" + string(e) + ")"
}
