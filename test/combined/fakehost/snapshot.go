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
)

type snapshot struct {
	Info       *hostpb.Snapshot
	Privileges *hostpb.Privileges
	HostMounts bool
	Files      files

	damaged bool
}

func (h *Host) intactSnapshot(id string) (*snapshot, error) {
	switch n := h.snapshots[id]; {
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
	case h.snapshots[id] != nil:
	case err != nil:
		return nil, err
	case memory && !s.running() && !s.Info.GetWithMemory():
		return nil, fault.New(fault.Unsupported, "sandbox %s was paused without memory", r.GetSandboxId())
	default:
		h.snapshots[id] = &snapshot{Privileges: s.Spec.GetPrivileges(), HostMounts: len(s.Spec.GetMounts()) > 0, Files: s.Files.saved(memory), Info: &hostpb.Snapshot{
			SnapshotId: id, SandboxId: r.GetSandboxId(), TemplateId: s.Info.GetTemplateId(), ArtifactId: s.Info.GetArtifactId(), Driver: s.Info.GetDriver(),
			WithMemory: memory, SizeBytes: savedBytes, Resources: proto.CloneOf(s.Info.GetResources()), WritableBytes: s.Spec.GetWritableBytes(),
		}}
	}
	return &hostpb.CreateSnapshotResponse{Snapshot: h.snapshots[id].Info, Truth: h.usage()}, nil
}

// DeleteSnapshot removes a snapshot.
func (h *Host) DeleteSnapshot(_ context.Context, r *hostpb.DeleteSnapshotRequest) (*hostpb.DeleteSnapshotResponse, error) {
	existed := h.snapshots[r.GetSnapshotId()] != nil
	delete(h.snapshots, r.GetSnapshotId())
	return &hostpb.DeleteSnapshotResponse{Existed: existed, Truth: h.usage()}, nil
}

// ListSnapshots describes all snapshots.
func (h *Host) ListSnapshots(context.Context, *hostpb.ListSnapshotsRequest) (*hostpb.ListSnapshotsResponse, error) {
	list := &hostpb.ListSnapshotsResponse{}
	for _, n := range h.snapshots {
		list.Snapshots = append(list.Snapshots, n.Info)
	}
	return list, nil
}

// RollbackSandbox restarts a sandbox with the files of a snapshot.
func (h *Host) RollbackSandbox(_ context.Context, r *hostpb.RollbackSandboxRequest) (*hostpb.RollbackSandboxResponse, error) {
	info, err := h.transition(r.GetSandboxId(), r.GetGeneration(), func(s *sandbox) error {
		n, err := h.intactSnapshot(r.GetSnapshotId())
		if errors.Is(err, fault.MemoryImageDamaged) {
			return fault.Wrap(fault.RollbackFailed, err, "sandbox %s", r.GetSandboxId())
		} else if err != nil {
			return err
		}
		h.stopGuest(s)
		s.Files = maps.Clone(n.Files)
		return h.startGuest(s)
	})
	return &hostpb.RollbackSandboxResponse{Sandbox: info, Truth: h.usage()}, err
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
