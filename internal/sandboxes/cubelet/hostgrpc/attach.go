package hostgrpc

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// HandOff waits until ctx ends, and then ends the Attach and WatchCommand calls, which would otherwise
// delay a restart. Their clients connect again.
func (s *Server) HandOff(ctx context.Context) error {
	<-ctx.Done()
	s.handOff()
	return nil
}

// Attach relays a command whose state is in the guest.
func (s *Server) Attach(stream hostpb.HostService_AttachServer) error {
	return s.untilHandOff(stream.Context(), func(ctx context.Context) error { return s.attach(ctx, stream) })
}

// untilHandOff runs a call that HandOff ends, and returns its error as a gRPC status.
func (s *Server) untilHandOff(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.serving, cancel)()
	err := call(ctx)
	if err != nil && s.serving.Err() != nil {
		err = fault.New(fault.HostUnreachable, "the cubelet is stopping")
	}
	return serve.GRPCError(err)
}

func (s *Server) attach(ctx context.Context, stream hostpb.HostService_AttachServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.Wrap(fault.Cancelled, err, "attach")
	}
	if first.GetAttach() == nil {
		return fault.New(fault.InvalidInput, "attach: the first message must specify a sandbox")
	}
	i, err := s.c.FindRunning(first.GetAttach().GetSandboxId())
	if err != nil {
		return err
	}
	ctx, cancel := i.Use(ctx)
	defer cancel()
	limitHit := i.WatchLimits(ctx)
	command, err := i.Guest().Attach(ctx, first.GetAttach())
	if err != nil {
		return i.Explain(err)
	}
	defer command.Close()
	defer context.AfterFunc(ctx, command.Close)()
	hungUp := make(chan struct{})
	go sendToCommand(ctx, stream, i.Guest(), command, hungUp) // ends with this call
	var id string
	var exited bool
	defer func() {
		select {
		case <-hungUp:
			i.ExpectReattach(id, false)
		default:
			i.ExpectReattach(id, !exited)
		}
	}()
	for {
		m, err := command.Receive()
		if err != nil {
			select {
			case <-hungUp:
				if errors.Is(err, fault.GuestUnreachable) {
					return nil // the guest has confirmed it
				}
			default:
			}
			return i.Explain(err)
		}
		id = cmp.Or(id, m.GetAttached().GetCommandId())
		if end := m.GetExited(); end != nil {
			end.Error, exited = limitHit(), true
			end.IncidentRevision = i.IncidentRevision(ctx)
		}
		if err := stream.Send(m); err != nil {
			return fault.Wrap(fault.Cancelled, err, "attach")
		}
	}
}

// sendToCommand passes on the client's messages. Errors appear on the receiving side.
func sendToCommand(ctx context.Context, stream hostpb.HostService_AttachServer, guest *guestclient.Client, command *guestclient.Command, hungUp chan<- struct{}) {
	for {
		m, err := stream.Recv()
		if m.GetHangUp() {
			close(hungUp)
		}
		if start := m.GetStart(); start != nil {
			// The guest reports an invalid user itself, when it gets the command.
			if err := guest.Resolve(ctx, &start.Cwd, start.GetUser()); err != nil && errors.Is(err, fault.GuestUnreachable) {
				command.Close()
				return
			}
		}
		if err != nil || command.Send(m) != nil || m.GetHangUp() {
			return
		}
	}
}
