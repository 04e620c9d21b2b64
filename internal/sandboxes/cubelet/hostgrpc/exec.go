package hostgrpc

import (
	"context"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Exec runs one command in a sandbox.
func (s *Server) Exec(stream hostpb.HostService_ExecServer) error {
	return serve.GRPCError(s.exec(stream))
}

func (s *Server) exec(stream hostpb.HostService_ExecServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.Wrap(fault.Cancelled, err, "exec")
	}
	start := first.GetStart()
	if start == nil || len(start.GetCommand()) == 0 {
		return fault.New(fault.InvalidInput, "exec: the first message must specify a command")
	}
	if err := checkStart(start); err != nil {
		return err
	}
	i, err := s.c.FindRunning(start.GetSandboxId())
	if err != nil {
		return err
	}
	// Stops forwardInput when the call returns.
	ctx, cancel := i.Use(stream.Context())
	defer cancel()
	if err := i.Guest().Resolve(ctx, &start.Cwd, start.GetUser()); err != nil {
		return i.Explain(err)
	}
	process := &envdpb.ProcessConfig{Cmd: start.GetCommand()[0], Args: start.GetCommand()[1:], Envs: start.GetEnvs()}
	if start.GetCwd() != "" {
		process.Cwd = proto.String(start.GetCwd())
	}
	request := &envdpb.StartRequest{Process: process, Stdin: proto.Bool(start.GetStdin()), Pty: ptyOf(start.GetTerminal())}
	if start.GetDetach() {
		pid, err := i.Guest().StartDetached(ctx, request, start.GetUser())
		if err != nil {
			return i.Explain(err)
		}
		return stream.Send(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Started{Started: &hostpb.ExecStarted{Pid: pid}}})
	}
	limitHit := i.WatchLimits(ctx)
	events, err := i.Guest().Start(ctx, request, start.GetUser())
	if err != nil {
		return i.Explain(err)
	}
	defer events.Close()
	ended, pid := false, uint32(0)
	defer func() {
		if !ended && pid != 0 {
			disconnect(i.Guest(), start, pid)
		}
	}()
	for events.Receive() {
		e := events.Msg().GetEvent()
		if pid == 0 && e.GetStart().GetPid() > 0 { // a guest may repeat the start event
			pid = e.GetStart().GetPid()
			go forwardInput(ctx, stream, i.Guest(), pid, start.GetTerminal() != nil)
		}
		if m := execMessage(e); m != nil {
			// The guest cannot see why a process was killed. The victim may have been a child
			// of the command, which then exits with any status.
			if end := m.GetExited(); end != nil {
				end.Error = limitHit()
				end.IncidentRevision = i.IncidentRevision(ctx)
			}
			if err := stream.Send(m); err != nil {
				return fault.Wrap(fault.Cancelled, err, "exec")
			}
			ended = ended || m.GetExited() != nil
		}
	}
	if err := events.Err(); err != nil {
		return i.Explain(guestclient.RPCFault(err))
	}
	if !ended {
		return i.Explain(fault.New(fault.GuestUnreachable, "exec in sandbox %s: the guest's response ended unexpectedly", start.GetSandboxId()))
	}
	return nil
}

func execMessage(e *envdpb.ProcessEvent) *hostpb.ExecResponse {
	switch e := e.GetEvent().(type) {
	case *envdpb.ProcessEvent_Start:
		return &hostpb.ExecResponse{Message: &hostpb.ExecResponse_Started{Started: &hostpb.ExecStarted{Pid: e.Start.GetPid()}}}
	case *envdpb.ProcessEvent_Data:
		if b := e.Data.GetStderr(); len(b) > 0 {
			return &hostpb.ExecResponse{Message: &hostpb.ExecResponse_Stderr{Stderr: b}}
		}
		if b := e.Data.GetPty(); len(b) > 0 {
			return &hostpb.ExecResponse{Message: &hostpb.ExecResponse_Stdout{Stdout: b}}
		}
		return &hostpb.ExecResponse{Message: &hostpb.ExecResponse_Stdout{Stdout: e.Data.GetStdout()}}
	case *envdpb.ProcessEvent_End:
		return &hostpb.ExecResponse{Message: &hostpb.ExecResponse_Exited{Exited: guestclient.Exited(e.End.GetExitCode(), e.End.GetError())}}
	}
	return nil
}

const maxTerminalSize = 10_000 // columns or rows

func checkStart(r *hostpb.ExecStart) error {
	if r.GetDetach() && (r.GetStdin() || r.GetTerminal() != nil) {
		return fault.New(fault.InvalidInput, "exec: a detached command cannot have standard input or a terminal")
	}
	return checkTerminal(r.GetTerminal())
}

func checkTerminal(t *hostpb.TerminalSize) error {
	if t != nil && (t.GetColumns() == 0 || t.GetRows() == 0 || t.GetColumns() > maxTerminalSize || t.GetRows() > maxTerminalSize) {
		return fault.New(fault.InvalidInput, "terminal size of %d columns and %d rows: each must be between 1 and %d", t.GetColumns(), t.GetRows(), maxTerminalSize)
	}
	return nil
}

func ptyOf(t *hostpb.TerminalSize) *envdpb.PTY {
	if t == nil {
		return nil
	}
	return &envdpb.PTY{Size: &envdpb.PTY_Size{Cols: t.GetColumns(), Rows: t.GetRows()}}
}

// ResizeTerminal changes the size of a process's terminal.
func (s *Server) ResizeTerminal(ctx context.Context, r *hostpb.ResizeTerminalRequest) (*hostpb.ResizeTerminalResponse, error) {
	return &hostpb.ResizeTerminalResponse{}, serve.GRPCError(s.resize(ctx, r))
}

func (s *Server) resize(ctx context.Context, r *hostpb.ResizeTerminalRequest) error {
	if r.GetPid() == 0 || r.GetTerminal() == nil {
		return fault.New(fault.InvalidInput, "resize: a process ID and a terminal size are required")
	}
	if err := checkTerminal(r.GetTerminal()); err != nil {
		return err
	}
	i, err := s.c.FindRunning(r.GetSandboxId())
	if err != nil {
		return err
	}
	ctx, cancel := i.Use(ctx)
	defer cancel()
	return i.Explain(guestclient.RPCFault(i.Guest().Resize(ctx, guestclient.ByPID(r.GetPid()), ptyOf(r.GetTerminal()))))
}

const disconnectTimeout = 2 * time.Second

// disconnect tells a process that its client has left, with SIGHUP on a terminal and otherwise by
// closing its standard input. The process would otherwise wait for input until its timeout.
func disconnect(g *guestclient.Client, start *hostpb.ExecStart, pid uint32) {
	ctx, cancel := context.WithTimeout(context.Background(), disconnectTimeout)
	defer cancel()
	if start.GetTerminal() != nil {
		_ = g.Signal(ctx, guestclient.ByPID(pid), int32(syscall.SIGHUP)) // the process may have exited
	} else if start.GetStdin() {
		_ = g.CloseStdin(ctx, guestclient.ByPID(pid)) // likewise
	}
}

// Signal sends a signal to a process that Exec started.
func (s *Server) Signal(ctx context.Context, r *hostpb.SignalRequest) (*hostpb.SignalResponse, error) {
	return &hostpb.SignalResponse{}, serve.GRPCError(s.signal(ctx, r))
}

func (s *Server) signal(ctx context.Context, r *hostpb.SignalRequest) error {
	if r.GetPid() == 0 || r.GetSignal() < 1 || r.GetSignal() > guestclient.MaxSignal {
		return fault.New(fault.InvalidInput, "signal %d to process %d of sandbox %s: the signal must be between 1 and %d, and the process ID must be positive", r.GetSignal(), r.GetPid(), r.GetSandboxId(), guestclient.MaxSignal)
	}
	i, err := s.c.FindRunning(r.GetSandboxId())
	if err != nil {
		return err
	}
	ctx, cancel := i.Use(ctx)
	defer cancel()
	return i.Explain(guestclient.RPCFault(i.Guest().Signal(ctx, guestclient.ByPID(r.GetPid()), r.GetSignal())))
}

// forwardInput relays the client's input to the process until either ends. An error stops only the
// input; the event stream reports the process's exit. A process that does not read blocks this
// loop, so urgent signals must use the Signal RPC.
func forwardInput(ctx context.Context, stream hostpb.HostService_ExecServer, g *guestclient.Client, pid uint32, pty bool) {
	target := guestclient.ByPID(pid)
	for ctx.Err() == nil {
		m, err := stream.Recv()
		if err != nil {
			return
		}
		switch m := m.GetMessage().(type) {
		case *hostpb.ExecRequest_Stdin:
			err = g.SendInput(ctx, target, m.Stdin, pty)
		case *hostpb.ExecRequest_CloseStdin:
			if pty {
				return // a terminal has no EOF; exec hangs up when the client leaves
			}
			err = g.CloseStdin(ctx, target)
		case *hostpb.ExecRequest_Signal:
			err = g.Signal(ctx, target, m.Signal)
		}
		if err != nil {
			return
		}
	}
}
