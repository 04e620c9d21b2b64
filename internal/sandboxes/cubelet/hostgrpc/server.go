// Package hostgrpc serves a cubelet's gRPC API. It validates and translates requests, streams and
// errors. It holds no state of sandboxes and takes no lock; package cubelet makes all decisions.
package hostgrpc

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Server implements hostpb.HostServiceServer.
type Server struct {
	hostpb.UnimplementedHostServiceServer
	c       *cubelet.Cubelet
	changes changes

	serving context.Context // ends with HandOff
	handOff context.CancelFunc
}

// NewServer returns a Server for c.
func NewServer(c *cubelet.Cubelet) *Server {
	s := &Server{c: c}
	s.serving, s.handOff = context.WithCancel(context.Background())
	return s
}

// EnsureArtifact downloads an artifact unless the host has it.
func (s *Server) EnsureArtifact(ctx context.Context, r *hostpb.EnsureArtifactRequest) (*hostpb.EnsureArtifactResponse, error) {
	got, err := s.c.Images().Ensure(ctx, r)
	return &hostpb.EnsureArtifactResponse{FetchedBytes: got.Wire, PeerBytes: got.Peers, LocalBytes: got.Local}, serve.GRPCError(err)
}

// ReadArtifact streams a part of an artifact to another host.
func (s *Server) ReadArtifact(r *hostpb.ReadArtifactRequest, stream hostpb.HostService_ReadArtifactServer) error {
	return serve.GRPCError(s.c.Images().Read(r, func(b []byte) error { return stream.Send(&hostpb.ReadArtifactResponse{Data: b}) }))
}

// RemoveArtifact removes an artifact that no sandbox uses.
func (s *Server) RemoveArtifact(ctx context.Context, r *hostpb.RemoveArtifactRequest) (*hostpb.RemoveArtifactResponse, error) {
	return &hostpb.RemoveArtifactResponse{}, serve.GRPCError(s.c.RemoveArtifact(ctx, r.GetArtifactId()))
}

// GetSandbox returns the state of one sandbox.
func (s *Server) GetSandbox(ctx context.Context, r *hostpb.GetSandboxRequest) (*hostpb.GetSandboxResponse, error) {
	i, err := s.c.Find(r.GetSandboxId())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return &hostpb.GetSandboxResponse{Sandbox: i.Inspect(ctx)}, nil
}

// GetUsage returns the host's current usage.
func (s *Server) GetUsage(context.Context, *hostpb.GetUsageRequest) (*hostpb.GetUsageResponse, error) {
	return &hostpb.GetUsageResponse{Truth: s.c.Usage()}, nil
}

// GetRecord returns what a master needs to recover a sandbox or snapshot.
func (s *Server) GetRecord(_ context.Context, r *hostpb.GetRecordRequest) (*hostpb.GetRecordResponse, error) {
	record, err := s.c.Record(r.GetId())
	return record, serve.GRPCError(err)
}

// StatSandboxes returns the resource usage of sandboxes.
func (s *Server) StatSandboxes(ctx context.Context, r *hostpb.StatSandboxesRequest) (*hostpb.StatSandboxesResponse, error) {
	return &hostpb.StatSandboxesResponse{Sandboxes: s.c.Stats(ctx, r.GetSandboxIds())}, nil
}

// ReadLogs streams the output of a sandbox's start command and runtime.
func (s *Server) ReadLogs(r *hostpb.ReadLogsRequest, stream hostpb.HostService_ReadLogsServer) error {
	return serve.GRPCError(s.c.ReadLogs(stream.Context(), r.GetSandboxId(), int(r.GetTail()), r.GetFollow(), func(b []byte) error {
		return stream.Send(&hostpb.ReadLogsResponse{Data: b})
	}))
}

// ExportRoot streams the root file system of a sandbox or snapshot.
func (s *Server) ExportRoot(r *hostpb.ExportRootRequest, stream hostpb.HostService_ExportRootServer) error {
	if (r.GetSandboxId() == "") == (r.GetSnapshotId() == "") {
		return serve.GRPCError(fault.New(fault.InvalidInput, "export: specify either a sandbox or a snapshot"))
	}
	return serve.GRPCError(s.c.ExportRoot(stream.Context(), r.GetSandboxId(), r.GetSnapshotId(), exportWriter{stream}))
}

// exportWriter sends each write as one message.
type exportWriter struct {
	stream hostpb.HostService_ExportRootServer
}

func (w exportWriter) Write(b []byte) (int, error) {
	if err := w.stream.Send(&hostpb.ExportRootResponse{Data: b}); err != nil {
		return 0, err
	}
	return len(b), nil
}
