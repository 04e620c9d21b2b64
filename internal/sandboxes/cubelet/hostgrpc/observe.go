package hostgrpc

import (
	"cmp"
	"context"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const timeoutReason = "timeout: the command ran longer than its timeout"

// ListCommands returns the running commands of a sandbox, and the detached ones that its guest remembers.
func (s *Server) ListCommands(ctx context.Context, r *hostpb.ListCommandsRequest) (*hostpb.ListCommandsResponse, error) {
	response := &hostpb.ListCommandsResponse{}
	return response, s.callGuest(ctx, r.GetSandboxId(), func(ctx context.Context, i *cubelet.Runner) error {
		commands, err := i.Guest().ListCommands(ctx)
		limits := sync.OnceValue(func() cubelet.PastLimits { return i.PastLimits(ctx) })
		for _, c := range commands {
			info := &hostpb.CommandInfo{Pid: c.PID, Command: c.Command, Cwd: c.Cwd}
			if c.End != nil {
				info.Exit = exitOf(*c.End, limits())
			}
			response.Commands = append(response.Commands, info)
		}
		return err
	})
}

func exitOf(end commandlink.End, limits cubelet.PastLimits) *hostpb.ExecExited {
	exit := guestclient.Exited(end.Code, end.Status)
	exit.Error = limits.Between(end.StartedAt, end.EndedAt)
	if end.TimedOut {
		exit.Error = timeoutReason
	}
	return exit
}

// WatchCommand follows a command without affecting it.
func (s *Server) WatchCommand(r *hostpb.WatchCommandRequest, stream hostpb.HostService_WatchCommandServer) error {
	return s.untilHandOff(stream.Context(), func(ctx context.Context) error { return s.watchCommand(ctx, r, stream) })
}

func (s *Server) watchCommand(ctx context.Context, r *hostpb.WatchCommandRequest, stream hostpb.HostService_WatchCommandServer) error {
	i, err := s.c.FindRunning(r.GetSandboxId())
	if err != nil {
		return err
	}
	ctx, cancel := i.Use(ctx)
	defer cancel()
	limitHit := i.WatchLimits(ctx)
	watch, err := i.Guest().Watch(ctx, r.GetPid(), r.GetOffset())
	if err != nil {
		return i.Explain(err)
	}
	defer watch.Close()
	for wasRunning := false; ; {
		e, err := watch.Receive()
		if err != nil && stream.Context().Err() != nil {
			return fault.Wrap(fault.Cancelled, err, "watch") // The watcher has left, which is no fault of the guest's.
		}
		if err != nil {
			return i.Explain(err)
		}
		m := &hostpb.ExecResponse{}
		switch {
		case e.Position != nil:
			wasRunning = e.Position.Running
			m.Message = &hostpb.ExecResponse_Attached{Attached: &hostpb.ExecAttached{Pid: r.GetPid(), Offset: e.Position.Offset}}
		case e.End != nil:
			exit := exitOf(*e.End, i.PastLimits(ctx))
			if wasRunning { // Some drivers only count events, and cannot tell when they happened.
				exit.Error = cmp.Or(exit.Error, limitHit())
			}
			m.Message = &hostpb.ExecResponse_Exited{Exited: exit}
		case e.Stderr != nil:
			m.Message = &hostpb.ExecResponse_Stderr{Stderr: e.Stderr}
		default:
			m.Message = &hostpb.ExecResponse_Stdout{Stdout: e.Stdout}
		}
		if err := stream.Send(m); err != nil {
			return fault.Wrap(fault.Cancelled, err, "watch")
		}
		if e.End != nil {
			return nil
		}
	}
}

// callGuest runs a call to the guest of a running sandbox, and returns its error as a gRPC status.
func (s *Server) callGuest(ctx context.Context, id string, call func(context.Context, *cubelet.Runner) error) error {
	i, err := s.c.FindRunning(id)
	if err != nil {
		return serve.GRPCError(err)
	}
	ctx, cancel := i.Use(ctx)
	defer cancel()
	return serve.GRPCError(i.Explain(call(ctx, i)))
}
