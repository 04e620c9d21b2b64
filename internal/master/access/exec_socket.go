package access

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	maxCommandID = 64 // bytes, also of a ticket
	// guestSlack is how long after a command's timeout the master waits for the guest to report it.
	guestSlack = 5 * time.Second
)

// socketCommand relays one connection of a command.
type socketCommand struct {
	*socket
	svc     *Service
	host    hostpb.HostServiceClient
	sandbox sandbox.Sandbox
	pid     uint32
	ready   bool
	exited  bool
}

// serveExecSocket runs a command over a WebSocket. With reattach, the command's state is in the guest
// and the master only relays, so any master can continue it.
func (svc *Service) serveExecSocket(w http.ResponseWriter, r *http.Request) error {
	id := r.URL.Query().Get("sandbox_id")
	attach, err := parseAttach(r.URL.Query())
	if err != nil {
		return err
	}
	return svc.serveSocket(w, r, id, func(s *socket) error {
		c := &socketCommand{socket: s, svc: svc}
		done, err := c.useSandbox(id)
		if err != nil {
			return c.classify(err)
		}
		defer done()
		defer func() {
			if c.pid != 0 && !c.exited && errors.Is(context.Cause(s.ctx), fault.Unauthenticated) {
				kill(s.ctx, c.host, id, c.pid)
			}
		}()
		if attach == nil {
			return c.runOnce()
		}
		err = c.attach(attach)
		switch outdated := errors.Is(err, fault.GuestOutdated); {
		case outdated && attach.GetCommandId() == "":
			return c.runOnce()
		case outdated:
			return fault.New(fault.CommandLost, "sandbox %s now has a guest that cannot reattach commands", id)
		case attach.GetCommandId() == "" && !c.ready && hostconn.IsDown(svc.Hosts.HintRetry(s.ctx, id, err)):
			return err // A new command does not wait for a host that is not just restarting.
		}
		return c.classify(err)
	})
}

// useSandbox finds the sandbox's host, and tells the client each second while the sandbox wakes. The
// sandbox is in use until done is called.
func (c *socketCommand) useSandbox(id string) (done func(), err error) {
	defer periodic.Start(c.ctx, time.Second, func(ctx context.Context) {
		row, err := c.svc.DB.Sandbox(ctx, sandbox.ID(id))
		if err == nil && row.WakesOnUse() && c.Send(client.StreamMessage{Waking: true, AwaitsGPU: row.Resources.GPUs > 0}) != nil {
			c.cancel(errDisconnected)
		}
	})()
	c.host, c.sandbox, done, err = c.svc.use(c.ctx, id)
	return done, err
}

// handOffAtStop tells the client to connect to another master as soon as this one begins to stop.
func (c *socketCommand) handOffAtStop() (cancel func() bool) {
	return context.AfterFunc(c.stopping, func() {
		c.cancel(interruption{fault.New(fault.PeerUnavailable, "the master is stopping")})
		c.abortSoon()
	})
}

func parseOffset(q url.Values) (int64, error) {
	offset, err := strconv.ParseInt(cmp.Or(q.Get("offset"), "0"), 10, 64)
	if err != nil || offset < 0 {
		return 0, fault.New(fault.InvalidInput, "offset %.20q: must be a number of bytes", q.Get("offset"))
	}
	return offset, nil
}

// parseAttach returns nil unless the client opts in to reattaching.
func parseAttach(q url.Values) (*hostpb.ExecAttach, error) {
	reattach, err := httpapi.ParseBool(q, "reattach")
	if err != nil {
		return nil, err
	}
	a := &hostpb.ExecAttach{SandboxId: q.Get("sandbox_id"), CommandId: q.Get("command_id"), Ticket: q.Get("ticket")}
	a.Offset, err = parseOffset(q)
	switch {
	case err != nil:
		return nil, err
	case len(a.CommandId) > maxCommandID || len(a.Ticket) > maxCommandID:
		return nil, fault.New(fault.InvalidInput, "command_id and ticket must be at most %d bytes", maxCommandID)
	case a.CommandId == "" && (a.Ticket != "" || a.Offset != 0):
		return nil, fault.New(fault.InvalidInput, "ticket and offset need command_id")
	case !reattach && a.CommandId == "":
		return nil, nil
	}
	return a, nil
}

// classify marks the errors that another connection may overcome.
func (c *socketCommand) classify(err error) error {
	if err == nil || c.ctx.Err() != nil {
		return err
	}
	switch fault.Of(err) {
	case fault.HostUnreachable, fault.GuestUnreachable, fault.StoreUnavailable, fault.PeerUnavailable, fault.ServerStopping:
		return interruption{err}
	case fault.SandboxNotReady, fault.SandboxNotFound:
		if c.host == nil {
			return err // The error came from the sandbox's row.
		}
		// A host cannot tell a move from a user's pause.
		now, failed := c.svc.DB.Sandbox(c.ctx, c.sandbox.ID)
		if errors.Is(failed, fault.StoreUnavailable) || failed == nil &&
			(now.Moving() || now.State == sandbox.Running && now.Lifecycle.Generation != c.sandbox.Lifecycle.Generation) {
			return interruption{err}
		}
	}
	return err
}

// attach relays a command that outlives this connection.
func (c *socketCommand) attach(a *hostpb.ExecAttach) error {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	defer c.handOffAtStop()()
	stream, err := c.host.Attach(ctx)
	if err != nil {
		return hostconn.Error(ctx, err, c.sandbox.HostID)
	}
	_ = stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Attach{Attach: a}}) // Recv returns the cause of a failure
	first, err := stream.Recv()
	if err != nil {
		return execFault(ctx, err, c.sandbox.HostID)
	}
	at := first.GetAttached()
	c.pid = at.GetPid()
	if at == nil {
		return fault.New(fault.RuntimeFailed, "the guest of sandbox %s did not identify the command", c.sandbox.ID)
	}
	if a.GetCommandId() != "" {
		c.svc.Audit.RecordAccess(audit.For(ctx, c.sandbox.Tenant), audit.ActionSandboxReattach, a.GetSandboxId(),
			"pid", strconv.Itoa(int(c.pid)), "takeover", strconv.FormatBool(a.GetTicket() == ""))
	}
	defer func() {
		if !c.exited && !c.hungUp.Load() {
			c.svc.Reaper.watch(ctx, c.sandbox.ID, at)
		}
	}()
	ready := &client.StreamReady{
		CommandID: at.GetCommandId(), Ticket: at.GetTicket(), PID: c.pid, Offset: at.GetOffset(), InputOffset: at.GetInputOffset(),
	}
	c.ready = true
	if c.Send(client.StreamMessage{Ready: ready}) != nil {
		return errDisconnected
	}
	ended, started := make(chan struct{}), c.pid != 0
	go c.handle(func(m message) error {
		if m.Start != nil && !started {
			command, err := c.admit(m)
			if err != nil {
				// This frees the reservation.
				_ = stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_HangUp{HangUp: true}})
				return err
			}
			started = true
			go c.enforce(command.timeout(), ended)
			_ = stream.Send(command.start(m.Input)) // Errors appear on the receiving side.
		}
		for _, request := range hostRequests(m) {
			_ = stream.Send(request) // Errors appear on the receiving side.
		}
		return nil
	})
	for {
		e, err := stream.Recv()
		switch {
		case err != nil && (c.exited || errors.Is(err, io.EOF) && c.hungUp.Load()):
			return nil
		case err != nil:
			return execFault(ctx, err, c.sandbox.HostID)
		case e.GetExited() != nil && !c.exited:
			close(ended)
			// The call stays open for the client's hang-up, after which the guest forgets the command.
			defer time.AfterFunc(closeSilence, cancel).Stop()
		}
		_ = c.relay(e) // The receive loop notices a disconnect, and may first have a hang-up to pass on.
	}
}

// enforce ends the connection if a guest has not ended a command soon after its timeout.
func (c *socketCommand) enforce(timeout time.Duration, ended <-chan struct{}) {
	select {
	case <-time.After(timeout + guestSlack):
		c.cancel(timeoutError(timeout))
	case <-ended:
	case <-c.ctx.Done():
	}
}

// admit checks and records the command of a start message.
func (c *socketCommand) admit(m message) (command, error) {
	if m.Start == nil {
		return command{}, fault.New(fault.InvalidInput, "the first message must be start")
	}
	started := command{ExecRequest: *m.Start}
	started.SandboxID = cmp.Or(started.SandboxID, string(c.sandbox.ID))
	switch {
	case started.SandboxID != string(c.sandbox.ID):
		return started, fault.New(fault.InvalidInput, "sandbox_id differs from the one in the URL")
	case started.Detach || len(started.Stdin) > 0:
		return started, fault.New(fault.InvalidInput, "on a WebSocket, input follows the start message, and detach is not available")
	}
	err := checkExec(started.ExecRequest)
	if err == nil {
		c.svc.auditExec(c.ctx, c.sandbox, started)
	}
	return started, err
}

// hostRequests translates all parts of a message except its start.
func hostRequests(m message) (list []*hostpb.ExecRequest) {
	if len(m.input) > 0 {
		list = append(list, &hostpb.ExecRequest{Message: &hostpb.ExecRequest_Stdin{Stdin: m.input}})
	}
	if m.EOF {
		list = append(list, &hostpb.ExecRequest{Message: &hostpb.ExecRequest_CloseStdin{CloseStdin: true}})
	}
	if m.Ack > 0 {
		list = append(list, &hostpb.ExecRequest{Message: &hostpb.ExecRequest_Ack{Ack: m.Ack}})
	}
	if m.HangUp {
		list = append(list, &hostpb.ExecRequest{Message: &hostpb.ExecRequest_HangUp{HangUp: true}})
	}
	return list
}

// relay sends a host's message to the client.
func (c *socketCommand) relay(e *hostpb.ExecResponse) error {
	event := execEvent(e)
	c.pid = cmp.Or(c.pid, event.PID)
	c.exited = c.exited || event.Exit != nil
	switch timeout := e.GetExited().GetTimedOutMs(); {
	case timeout > 0:
		detail := fault.DetailOf(timeoutError(time.Duration(timeout) * time.Millisecond))
		return c.Send(client.StreamMessage{Error: (*client.ErrorDetail)(&detail)})
	case len(event.Stdout) > 0:
		return c.SendData(wsstream.Output, event.Stdout)
	case len(event.Stderr) > 0:
		return c.SendData(wsstream.Stderr, event.Stderr)
	}
	return c.Send(client.StreamMessage{PID: event.PID, Exit: event.Exit, Ack: e.GetInputAck()})
}

// runOnce relays a command that is hung up when this connection ends.
func (c *socketCommand) runOnce() error {
	if c.Send(client.StreamMessage{Ready: &client.StreamReady{}}) != nil {
		return errDisconnected
	}
	var first message
	select {
	case first = <-c.messages:
	case <-c.ctx.Done():
		return errDisconnected
	}
	command, err := c.admit(first)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, command.timeout())
	defer cancel()
	stream, err := c.host.Exec(ctx)
	if err != nil {
		return cmp.Or(command.timedOut(ctx), hostconn.Error(ctx, err, c.sandbox.HostID))
	}
	_ = stream.Send(command.start(first.Input)) // Recv returns the cause of a failure
	var taken int64
	go c.handle(func(m message) error {
		if m.HangUp {
			return errDisconnected
		}
		m.Ack = 0 // Nothing is kept.
		for _, request := range hostRequests(m) {
			_ = stream.Send(request) // After the process exits, further input is dropped.
		}
		taken += int64(len(m.input))
		if len(m.input) > 0 {
			_ = c.Send(client.StreamMessage{Ack: taken}) // The receive loop notices a disconnect.
		}
		return nil
	})
	for !c.exited {
		e, err := stream.Recv()
		if e.GetExited().GetSignalNumber() == int32(syscall.SIGKILL) {
			err = command.timedOut(ctx) // The guest kills the command at the deadline.
		}
		if err != nil {
			return cmp.Or(command.timedOut(ctx), execFault(ctx, err, c.sandbox.HostID))
		}
		if c.relay(e) != nil {
			return errDisconnected
		}
	}
	return nil
}
