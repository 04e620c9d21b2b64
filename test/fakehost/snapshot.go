package fakehost

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"maps"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// Snapshot is a snapshot of a host. A transfer carries its exported fields.
type Snapshot struct {
	*hostpb.Snapshot
	Privileges *hostpb.Privileges
	HostMounts bool
	Files      files

	damaged bool
}

func (h *Host) intactSnapshot(id string) (*Snapshot, error) {
	switch n := h.Snapshots[id]; {
	case n == nil:
		return nil, fault.New(fault.SnapshotNotFound, "snapshot %s on host %s", id, h.o.ID)
	case n.damaged:
		return nil, errDamaged(id)
	default:
		return n, nil
	}
}

// CreateSnapshot copies the files of a running or paused sandbox.
func (h *Host) CreateSnapshot(_ context.Context, r *hostpb.CreateSnapshotRequest) (*hostpb.CreateSnapshotResponse, error) {
	id, memory := r.GetSnapshotId(), r.GetWithMemory()
	switch s, err := h.find(r.GetSandboxId()); {
	case h.Snapshots[id] != nil:
	case err != nil:
		return nil, err
	case memory && h.NoMemory:
		return nil, errNoMemory
	case memory && s.paused() && !s.GetWithMemory():
		return nil, fault.New(fault.Unsupported, "sandbox %s was paused without memory", r.GetSandboxId())
	default:
		size := savedBytes + s.Bulk
		if !s.paused() { // That of a paused sandbox shares its files.
			if err := h.claim(room.Claim{Kind: room.Snapshot, Bytes: size}, nil); err != nil {
				return nil, err
			}
		}
		h.Snapshots[id] = &Snapshot{Privileges: s.Spec.GetPrivileges(), HostMounts: len(s.Spec.GetMounts()) > 0, Files: s.Files.saved(memory), Snapshot: &hostpb.Snapshot{
			SnapshotId: id, SandboxId: r.GetSandboxId(), TemplateId: s.GetTemplateId(), ArtifactId: s.GetArtifactId(), Driver: s.GetDriver(),
			WithMemory: memory, SizeBytes: size, Resources: proto.CloneOf(s.GetResources()), WritableBytes: s.Spec.GetWritableBytes(),
		}}
	}
	return &hostpb.CreateSnapshotResponse{Snapshot: h.Snapshots[id].Snapshot, Truth: h.truth()}, nil
}

// DeleteSnapshot removes a snapshot.
func (h *Host) DeleteSnapshot(_ context.Context, r *hostpb.DeleteSnapshotRequest) (*hostpb.DeleteSnapshotResponse, error) {
	existed := h.Snapshots[r.GetSnapshotId()] != nil
	delete(h.Snapshots, r.GetSnapshotId())
	return &hostpb.DeleteSnapshotResponse{Existed: existed, Truth: h.truth()}, nil
}

// RollbackSandbox restarts a sandbox with the files of a snapshot.
func (h *Host) RollbackSandbox(_ context.Context, r *hostpb.RollbackSandboxRequest) (*hostpb.RollbackSandboxResponse, error) {
	info, err := h.transition(r.GetSandboxId(), r.GetGeneration(), func(s *Sandbox) error {
		n, err := h.intactSnapshot(r.GetSnapshotId())
		if errors.Is(err, fault.MemoryImageDamaged) {
			return fault.Wrap(fault.RollbackFailed, err, "sandbox %s", r.GetSandboxId())
		} else if err != nil {
			return err
		}
		if err := h.admitResume(s); err != nil {
			return err
		}
		h.suspend(s)
		s.Files = maps.Clone(n.Files)
		return h.start(s)
	})
	return &hostpb.RollbackSandboxResponse{Sandbox: info, Truth: h.truth()}, err
}

// ExportRoot sends one empty directory: sandboxes never see the files of their template.
func (h *Host) ExportRoot(_ *hostpb.ExportRootRequest, stream hostpb.HostService_ExportRootServer) error {
	var root bytes.Buffer
	archive := tar.NewWriter(&root)
	if err := errors.Join(archive.WriteHeader(&tar.Header{Name: "tmp/", Mode: 0o1777}), archive.Close()); err != nil {
		return err
	}
	return stream.Send(&hostpb.ExportRootResponse{Data: root.Bytes()})
}
