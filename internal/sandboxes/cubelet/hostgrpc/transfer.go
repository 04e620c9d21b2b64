package hostgrpc

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// TransferState uploads or installs saved state.
func (s *Server) TransferState(stream hostpb.HostService_TransferStateServer) error {
	link, ctx := statelink.New(stream.Context(), stream)
	first, err := link.Next()
	switch {
	case err != nil:
	case first.GetExport().GetNamingKey() != "":
		err = s.c.Upload(ctx, link, first.GetExport())
	case first.GetInstall() != nil:
		if err = cmp.Or(s.c.Install(ctx, link, first.GetInstall()), ctx.Err()); err == nil {
			link.Done(s.c.Usage())
		}
	default:
		err = fault.New(fault.InvalidInput, "a transfer must begin with install, or with export and a naming key")
	}
	return serve.GRPCError(link.Close(err))
}

// DropState removes the host's copy of a sandbox or volume that has moved.
func (s *Server) DropState(ctx context.Context, r *hostpb.DropStateRequest) (*hostpb.DropStateResponse, error) {
	if sandbox.CheckID(r.GetId()) != nil && sandbox.CheckVolumeID(r.GetId()) != nil {
		return nil, serve.GRPCError(fault.New(fault.InvalidInput, "%.128q is not the ID of a sandbox or volume", r.GetId()))
	}
	drop := s.c.DropState
	if r.GetEvicted() {
		drop = s.c.DropEvicted
	}
	err := drop(ctx, r.GetId(), r.GetGeneration())
	return &hostpb.DropStateResponse{Truth: s.c.Usage()}, serve.GRPCError(err)
}

// VerifyState compares saved state with its checksums.
func (s *Server) VerifyState(ctx context.Context, r *hostpb.VerifyStateRequest) (*hostpb.VerifyStateResponse, error) {
	resp, err := s.c.VerifyState(ctx, r.GetId(), r.GetQuick())
	return resp, serve.GRPCError(err)
}

// InstallRuntime stores a version of runsc.
func (s *Server) InstallRuntime(stream hostpb.HostService_InstallRuntimeServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := s.c.InstallRuntime(first.GetVersion(), first.GetSha256(), first.GetSizeBytes(), &runtimeReader{stream, first.GetData()}); err != nil {
		return serve.GRPCError(err)
	}
	return stream.SendAndClose(&hostpb.InstallRuntimeResponse{})
}

// ListRuntimes lists the host's versions of runsc.
func (s *Server) ListRuntimes(context.Context, *hostpb.ListRuntimesRequest) (*hostpb.ListRuntimesResponse, error) {
	runtimes, err := s.c.ListRuntimes()
	return &hostpb.ListRuntimesResponse{Runtimes: runtimes}, serve.GRPCError(err)
}

// RetireRuntime applies a retirement for the whole installation.
func (s *Server) RetireRuntime(_ context.Context, r *hostpb.RetireRuntimeRequest) (*hostpb.RetireRuntimeResponse, error) {
	return &hostpb.RetireRuntimeResponse{}, serve.GRPCError(s.c.BanRuntime(r.GetVersion()))
}

type runtimeReader struct {
	stream hostpb.HostService_InstallRuntimeServer
	rest   []byte
}

func (r *runtimeReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		next, err := r.stream.Recv()
		if err != nil {
			return 0, err
		}
		r.rest = next.GetData()
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
