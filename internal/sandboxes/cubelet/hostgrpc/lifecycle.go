package hostgrpc

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/readiness"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// checkUnderstood refuses a later master's request with a restriction that this host would ignore.
func checkUnderstood(request proto.Message) error {
	if field := unknownSecurityField(request); field != "" {
		return serve.GRPCError(&fault.Error{Code: fault.Unsupported, Message: "this host does not know the security setting in " + field, Remedy: "upgrade its cubelet"})
	}
	return nil
}

// CreateSandbox creates a sandbox and returns when it is ready.
func (s *Server) CreateSandbox(ctx context.Context, r *hostpb.CreateSandboxRequest) (*hostpb.CreateSandboxResponse, error) {
	if err := checkUnderstood(r); err != nil {
		return nil, err
	}
	if err := errors.Join(sandbox.CheckID(r.GetSandboxId()), template.CheckID(r.GetArtifactId())); err != nil {
		return nil, serve.GRPCError(err)
	}
	hostname := cmp.Or(r.GetHostname(), r.GetSandboxId())
	res := r.GetResources()
	if res.GetMilliCpu() <= 0 || res.GetMemBytes() < cubelet.MinMemBytes || r.GetWritableBytes() < cubelet.MinWritableBytes || res.GetDiskBytes() < 0 {
		return nil, serve.GRPCError(fault.New(fault.InvalidInput, "sandbox %s: CPU must be positive, memory at least %d MiB, and the writable layer at least %d MiB", r.GetSandboxId(), cubelet.MinMemBytes>>20, cubelet.MinWritableBytes>>20))
	}
	if err := host.CheckGPUs(res.GetGpus(), nil); err != nil {
		return nil, serve.GRPCError(err)
	}
	policy, err := netpolicy.FromProto(r.GetEgress())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	resolver, err := hostpolicy.ParseResolver(r.GetResolver())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	probe, err := readiness.Parse(r.GetProbe())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	cfg := s.c.Config()
	driver := cmp.Or(r.GetDriver(), cfg.DefaultDriver)
	privileges, err := hostpolicy.ParsePrivileges(cfg, driver, r.GetPrivileges())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	mounts, err := hostpolicy.ParseHostMounts(cfg, r.GetMounts())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	volumes, err := hostpolicy.ParseVolumes(r.GetVolumes(), mounts)
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	readOnly, err := hostpolicy.ParseReadOnlyVolumes(r.GetReadOnlyVolumes(), mounts, volumes)
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	downloads, err := hostpolicy.ParseDownloads(r.GetDownloads(), volumes, readOnly)
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	if len(volumes) > 0 && r.GetSnapshotId() != "" {
		return nil, serve.GRPCError(fault.New(fault.Unsupported, "sandbox %s: a sandbox that starts from a snapshot cannot mount volumes", r.GetSandboxId()))
	}
	var terms *journal.CheckpointTerms
	if t := r.GetCheckpointTerms(); t != nil && probe != nil && cfg.Warm.AutoCheckpoints {
		terms = &journal.CheckpointTerms{LateEnvs: t.GetLateEnvs()}
	}
	var preloadKey string
	if terms == nil && cfg.Warm.AutoCheckpoints {
		preloadKey = r.GetPreloadKey()
	}
	secrets := &egress.Secrets{}
	secrets.Offer(r.GetNetworkRevision(), r.GetSecrets())
	i, err := s.c.Create(ctx, journal.Entry{
		Spec: journal.Spec{
			ID: r.GetSandboxId(), TemplateID: r.GetTemplateId(), ArtifactID: r.GetArtifactId(), Snapshot: r.GetSnapshotId(), Record: r.GetRecord(),
			Driver: driver, Privileges: privileges, HostMounts: mounts, Volumes: volumes, ReadOnlyVolumes: readOnly, Downloads: downloads, Resolver: resolver, Secrets: secrets,
			Resources: host.Resources{MilliCPU: res.GetMilliCpu(), MemBytes: res.GetMemBytes(), DiskBytes: res.GetDiskBytes(), Slots: 1, GPUs: res.GetGpus()},
			Writable:  r.GetWritableBytes(), Shm: r.GetShmBytes(), OpenFiles: r.GetOpenFiles(), IdlePause: time.Duration(r.GetIdlePauseMs()) * time.Millisecond,
			Command: r.GetCommand(), Envs: r.GetEnvs(), WorkingDir: r.GetWorkingDir(), User: r.GetUser(), PreferredUser: r.GetPreferredUser(), Probe: probe,
			Hostname: hostname, Metadata: r.GetMetadata(), CreatedAt: time.Now().UTC(), Tenant: r.GetTenant(), Terms: terms, PreloadKey: preloadKey, HostGuest: r.GetHostGuest(),
			Throwaway: r.GetThrowaway(),
		},
		Status: journal.Status{Generation: r.GetGeneration(), Egress: policy, Ports: r.GetExposedPorts(), NetworkRevision: r.GetNetworkRevision(), AccessToken: r.GetAccessToken()},
	})
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return &hostpb.CreateSandboxResponse{Sandbox: i.Describe(), Truth: s.c.Usage()}, nil
}

// DeleteSandbox removes a sandbox. It succeeds if the sandbox does not exist.
func (s *Server) DeleteSandbox(ctx context.Context, r *hostpb.DeleteSandboxRequest) (*hostpb.DeleteSandboxResponse, error) {
	if r.GetFence() && sandbox.CheckID(r.GetSandboxId()) == nil {
		s.c.Fence(r.GetSandboxId(), r.GetReason())
	}
	incidents := s.c.LastIncidents(ctx, r.GetSandboxId())
	existed, err := s.c.Delete(ctx, r.GetSandboxId(), r.GetReason())
	return &hostpb.DeleteSandboxResponse{Existed: existed, Truth: s.c.Usage(), Incidents: incidents}, serve.GRPCError(err)
}

// PauseSandbox saves a sandbox to disk and stops it.
func (s *Server) PauseSandbox(ctx context.Context, r *hostpb.PauseSandboxRequest) (*hostpb.PauseSandboxResponse, error) {
	box, err := s.describeAfter(r.GetSandboxId(), s.c.Pause(ctx, r.GetSandboxId(), r.GetGeneration(), r.GetWithMemory(), r.GetReason()))
	return &hostpb.PauseSandboxResponse{Sandbox: box, Truth: s.c.Usage()}, err
}

// describeAfter returns the state of a sandbox after a change that ended with err.
func (s *Server) describeAfter(id string, err error) (*hostpb.Sandbox, error) {
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	i, err := s.c.Find(id)
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return i.Describe(), nil
}

// ResumeSandbox restarts a paused sandbox.
func (s *Server) ResumeSandbox(ctx context.Context, r *hostpb.ResumeSandboxRequest) (*hostpb.ResumeSandboxResponse, error) {
	if err := checkUnderstood(r); err != nil {
		return nil, err
	}
	s.c.PrepareSecrets(r.GetSandboxId(), r.GetSecrets())
	box, err := s.describeAfter(r.GetSandboxId(), s.c.Resume(ctx, r.GetSandboxId(), r.GetGeneration(), r.GetFilesOnly(), r.GetHostGuest()))
	return &hostpb.ResumeSandboxResponse{Sandbox: box, Truth: s.c.Usage()}, err
}

// RollbackSandbox restores a sandbox to a snapshot.
func (s *Server) RollbackSandbox(ctx context.Context, r *hostpb.RollbackSandboxRequest) (*hostpb.RollbackSandboxResponse, error) {
	box, err := s.describeAfter(r.GetSandboxId(), s.c.Rollback(ctx, r.GetSandboxId(), r.GetSnapshotId(), r.GetGeneration(), r.GetHostGuest()))
	return &hostpb.RollbackSandboxResponse{Sandbox: box, Truth: s.c.Usage()}, err
}

// UpdateSandbox changes a sandbox's egress policy and exposed ports.
func (s *Server) UpdateSandbox(ctx context.Context, r *hostpb.UpdateSandboxRequest) (*hostpb.UpdateSandboxResponse, error) {
	if err := checkUnderstood(r); err != nil {
		return nil, err
	}
	policy, err := netpolicy.FromProto(r.GetEgress())
	if err == nil {
		err = s.c.Update(ctx, r.GetSandboxId(), r.GetRevision(), policy, r.GetExposedPorts(), r.GetSecrets())
	}
	if err == nil && r.GetAccessToken() != "" { // second, so that a guest cannot hold up its network policy
		err = s.c.RotateToken(ctx, r.GetSandboxId(), r.GetRevision(), r.GetAccessToken())
	}
	box, err := s.describeAfter(r.GetSandboxId(), err)
	return &hostpb.UpdateSandboxResponse{Sandbox: box, RotatesTokens: true}, err
}

// ResizeSandbox raises the CPU and memory of a running sandbox.
func (s *Server) ResizeSandbox(ctx context.Context, r *hostpb.ResizeSandboxRequest) (*hostpb.ResizeSandboxResponse, error) {
	box, err := s.describeAfter(r.GetSandboxId(), s.c.Resize(ctx, r.GetSandboxId(), r.GetMilliCpu(), r.GetMemBytes()))
	return &hostpb.ResizeSandboxResponse{Sandbox: box, Truth: s.c.Usage()}, err
}

// GetEgressLog returns the record of a sandbox's outbound traffic.
func (s *Server) GetEgressLog(ctx context.Context, r *hostpb.GetEgressLogRequest) (*hostpb.GetEgressLogResponse, error) {
	log, err := s.c.EgressLog(ctx, r.GetSandboxId())
	return log, serve.GRPCError(err)
}

// GetIncidents returns what the host has noticed of a sandbox.
func (s *Server) GetIncidents(ctx context.Context, r *hostpb.GetIncidentsRequest) (*hostpb.GetIncidentsResponse, error) {
	incidents := s.c.Incidents(ctx, r.GetSandboxId())
	return &hostpb.GetIncidentsResponse{Incidents: incidents, Now: timestamppb.Now()}, nil
}

// CreateSnapshot saves a copy of a sandbox's state.
func (s *Server) CreateSnapshot(ctx context.Context, r *hostpb.CreateSnapshotRequest) (*hostpb.CreateSnapshotResponse, error) {
	if err := sandbox.CheckID(r.GetSandboxId()); err != nil {
		return nil, serve.GRPCError(err)
	}
	snapshot, err := s.c.Snapshot(ctx, r.GetSnapshotId(), r.GetSandboxId(), r.GetWithMemory(), int(r.GetClones()), r.GetRecord())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return &hostpb.CreateSnapshotResponse{Snapshot: snapshot, Truth: s.c.Usage()}, nil
}

// DeleteSnapshot removes a snapshot. It succeeds if the snapshot does not exist.
func (s *Server) DeleteSnapshot(ctx context.Context, r *hostpb.DeleteSnapshotRequest) (*hostpb.DeleteSnapshotResponse, error) {
	existed, err := s.c.DeleteSnapshot(ctx, r.GetSnapshotId())
	return &hostpb.DeleteSnapshotResponse{Existed: existed, Truth: s.c.Usage()}, serve.GRPCError(err)
}

// ListSnapshots returns all snapshots of the host.
func (s *Server) ListSnapshots(context.Context, *hostpb.ListSnapshotsRequest) (*hostpb.ListSnapshotsResponse, error) {
	return &hostpb.ListSnapshotsResponse{Snapshots: s.c.Snapshots()}, nil
}

// DeleteVolume removes a volume and its data. It succeeds if the volume does not exist.
func (s *Server) DeleteVolume(_ context.Context, r *hostpb.DeleteVolumeRequest) (*hostpb.DeleteVolumeResponse, error) {
	err := sandbox.CheckVolumeID(r.GetVolumeId())
	if err == nil {
		err = s.c.DeleteVolume(r.GetVolumeId())
	}
	return &hostpb.DeleteVolumeResponse{Truth: s.c.Usage()}, serve.GRPCError(err)
}
