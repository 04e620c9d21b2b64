package hostgrpc

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Preload takes a checkpoint of a new sandbox whose guest has unpacked the stream.
func (s *Server) Preload(stream hostpb.HostService_PreloadServer) error {
	first, err := stream.Recv()
	if err != nil {
		return serve.GRPCError(fault.Wrap(fault.Cancelled, err, "preload"))
	}
	input := &uploadReader[*hostpb.PreloadRequest]{receive: stream.Recv}
	if err := s.c.Preload(stream.Context(), first.GetSandboxId(), input, first.GetOnlyIfShared()); err != nil {
		return serve.GRPCError(err)
	}
	return stream.SendAndClose(&hostpb.PreloadResponse{})
}
