package guestclient

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

// startTag identifies the start command among the guest's processes.
const startTag = "start"

// Start starts a process as user and returns its event stream.
func (g *Client) Start(ctx context.Context, m *envdpb.StartRequest, user string) (*connect.ServerStreamForClient[envdpb.StartResponse], error) {
	return g.start(ctx, requestAs(user, m))
}

func (g *Client) start(ctx context.Context, request *connect.Request[envdpb.StartRequest]) (*connect.ServerStreamForClient[envdpb.StartResponse], error) {
	request.Header().Set(commandlink.HeaderNative, "1")
	stream, err := g.rpc.Start(ctx, request)
	return stream, RPCFault(err)
}

// Launch runs the start command and streams its events until ctx ends. The command outlives the
// stream. The guest kills a process at its call's deadline, so the call inherits only the
// cancellation of ctx.
func (g *Client) Launch(ctx context.Context, command []string) (*connect.ServerStreamForClient[envdpb.StartResponse], error) {
	callCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	stopAfter := context.AfterFunc(ctx, stop)
	tag := startTag
	events, err := g.Start(callCtx, &envdpb.StartRequest{Process: &envdpb.ProcessConfig{Cmd: command[0], Args: command[1:]}, Tag: &tag, Stdin: new(bool)}, "")
	if err == nil && !events.Receive() {
		err = errors.Join(streamError(events.Err()), events.Close())
	}
	if err == nil {
		return events, nil
	}
	stopAfter()
	stop()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, fault.Wrap(fault.DeadlineExceeded, err, "launching the start command")
	}
	return nil, err
}

// StartDetached starts a process that outlives the call and returns its PID.
func (g *Client) StartDetached(ctx context.Context, m *envdpb.StartRequest, user string) (uint32, error) {
	// The guest kills a process at its call's deadline, so the call has none. It ends as soon as the
	// PID is known.
	callCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	stopAfter := context.AfterFunc(ctx, stop)
	defer stopAfter()
	request := requestAs(user, m)
	request.Header().Set(commandlink.HeaderDetached, "1")
	events, err := g.start(callCtx, request)
	if err != nil {
		return 0, err
	}
	defer events.Close()
	for events.Receive() {
		if pid := events.Msg().GetEvent().GetStart().GetPid(); pid > 0 {
			return pid, nil
		}
	}
	return 0, streamError(events.Err())
}

// WarmUp runs a command to completion and ignores its result, so that the next one finds the guest's code
// paged in and the runtime's helper processes started. It fails only if ctx ends.
func (g *Client) WarmUp(ctx context.Context, program string, args ...string) error {
	events, err := g.Start(ctx, &envdpb.StartRequest{Process: &envdpb.ProcessConfig{Cmd: program, Args: args}, Stdin: new(bool)}, "")
	if err == nil {
		for events.Receive() {
		}
		_ = events.Close() // the stream has ended
	}
	return ctx.Err()
}

// streamError returns the fault for an event stream that ended early, with err or cleanly.
func streamError(err error) error {
	if err != nil {
		return RPCFault(err)
	}
	return fault.New(fault.GuestUnreachable, "guest: the response ended unexpectedly")
}

// SendInput writes b to the terminal of a process if pty is set, otherwise to its standard input.
func (g *Client) SendInput(ctx context.Context, p *envdpb.ProcessSelector, b []byte, pty bool) error {
	input := &envdpb.ProcessInput{Input: &envdpb.ProcessInput_Stdin{Stdin: b}}
	if pty {
		input.Input = &envdpb.ProcessInput_Pty{Pty: b}
	}
	_, err := g.rpc.SendInput(ctx, connect.NewRequest(&envdpb.SendInputRequest{Process: p, Input: input}))
	return err
}

// Resize changes the size of a process's terminal.
func (g *Client) Resize(ctx context.Context, p *envdpb.ProcessSelector, t *envdpb.PTY) error {
	_, err := g.rpc.Update(ctx, connect.NewRequest(&envdpb.UpdateRequest{Process: p, Pty: t}))
	return err
}

// CloseStdin sends EOF to a process.
func (g *Client) CloseStdin(ctx context.Context, p *envdpb.ProcessSelector) error {
	_, err := g.rpc.CloseStdin(ctx, connect.NewRequest(&envdpb.CloseStdinRequest{Process: p}))
	return err
}

// Signal sends a signal to a process.
func (g *Client) Signal(ctx context.Context, p *envdpb.ProcessSelector, number int32) error {
	_, err := g.rpc.SendSignal(ctx, connect.NewRequest(&envdpb.SendSignalRequest{Process: p, Signal: envdpb.Signal(number)}))
	return err
}

// ByPID selects a process by its ID in the sandbox.
func ByPID(pid uint32) *envdpb.ProcessSelector {
	return &envdpb.ProcessSelector{Selector: &envdpb.ProcessSelector_Pid{Pid: pid}}
}

// MaxSignal is the highest signal number.
const MaxSignal = 64

// SignalNumber returns the number of a signal that the guest reports by name, or 0 if the name is
// unknown.
func SignalNumber(name string) int32 {
	name = strings.TrimSuffix(name, " (core dumped)")
	for n := int32(1); n <= MaxSignal && name != ""; n++ {
		if syscall.Signal(n).String() == name {
			return n
		}
	}
	return 0
}
