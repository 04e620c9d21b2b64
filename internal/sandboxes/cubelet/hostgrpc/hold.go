package hostgrpc

import (
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// HoldSandbox prevents an idle pause until the client cancels the call.
func (s *Server) HoldSandbox(r *hostpb.HoldSandboxRequest, stream hostpb.HostService_HoldSandboxServer) error {
	i, err := s.c.Find(r.GetSandboxId())
	if err != nil {
		return serve.GRPCError(err)
	}
	ctx, cancel := i.Use(stream.Context())
	defer cancel()
	if err := i.CheckRunning(); err != nil {
		return serve.GRPCError(err)
	}
	if err := stream.Send(&hostpb.HoldSandboxResponse{}); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}
