package fakehost

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	model "github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// files has contents by path.
type files map[string]string

// saved returns a copy. Files in /dev/shm are memory.
func (f files) saved(memory bool) files {
	f = maps.Clone(f)
	maps.DeleteFunc(f, func(path, _ string) bool { return !memory && strings.HasPrefix(path, "/dev/shm/") })
	return f
}

// A transfer carries the exported fields of a sandbox, snapshot or volume.
type sandbox struct {
	Info  *hostpb.Sandbox
	Spec  *hostpb.CreateSandboxRequest
	Files files

	guest   *guest // nil while it is paused
	failure error  // the result of the current generation's transition
	damaged bool
	uses    int
	usedAt  time.Time
}

func (s *sandbox) running() bool { return s.guest != nil }

func (s *sandbox) idle() bool {
	after := time.Duration(s.Spec.GetIdlePauseMs()) * time.Millisecond
	return after > 0 && s.running() && s.uses == 0 && time.Since(s.usedAt) >= after
}

func (h *Host) find(id string) (*sandbox, error) {
	if s := h.sandboxes[id]; s != nil {
		return s, nil
	}
	return nil, fault.New(fault.SandboxNotFound, "sandbox %s on host %s", id, h.o.ID)
}

func (h *Host) remove(id string) {
	if s := h.sandboxes[id]; s != nil {
		h.stopGuest(s)
		delete(h.sandboxes, id)
	}
}

// CreateSandbox starts a sandbox from a template or a snapshot.
func (h *Host) CreateSandbox(_ context.Context, r *hostpb.CreateSandboxRequest) (*hostpb.CreateSandboxResponse, error) {
	id := r.GetSandboxId()
	switch s := h.sandboxes[id]; {
	case s != nil:
		return &hostpb.CreateSandboxResponse{Sandbox: s.Info, Truth: h.usage()}, nil
	case h.fenced[id]:
		return nil, fault.New(fault.SandboxNotReady, "sandbox %s was deleted", id)
	case h.artifacts[r.GetArtifactId()] == "":
		return nil, fault.New(fault.ArtifactNotFound, "artifact %s", r.GetArtifactId())
	}
	s := &sandbox{Spec: r, Files: files{}, Info: &hostpb.Sandbox{
		SandboxId: id, TemplateId: r.GetTemplateId(), ArtifactId: r.GetArtifactId(), Resources: r.GetResources(),
		Generation: r.GetGeneration(), NetworkRevision: r.GetNetworkRevision(), Driver: host.DriverRunsc,
	}}
	if r.GetSnapshotId() != "" {
		n, err := h.intactSnapshot(r.GetSnapshotId())
		if err != nil {
			return nil, err
		}
		if n.Info.GetWithMemory() && !proto.Equal(n.Privileges, r.GetPrivileges()) {
			return nil, fault.New(fault.InvalidInput, "snapshot %s was taken with different privileges", r.GetSnapshotId())
		}
		s.Files = maps.Clone(n.Files)
	}
	if err := h.admit(); err != nil {
		return nil, err
	}
	if err := h.attachVolumes(s); err != nil {
		return nil, err
	}
	h.sandboxes[id] = s
	err := h.startGuest(s)
	return &hostpb.CreateSandboxResponse{Sandbox: s.Info, Truth: h.usage()}, err
}

// DeleteSandbox removes a sandbox in any state.
func (h *Host) DeleteSandbox(_ context.Context, r *hostpb.DeleteSandboxRequest) (*hostpb.DeleteSandboxResponse, error) {
	id := r.GetSandboxId()
	s := h.sandboxes[id]
	existed := s != nil
	if !existed || !model.LivesOn(r.GetReason()) || s.Info.GetGeneration() <= 1 {
		h.remove(id)
	}
	h.fenced[id] = h.fenced[id] || r.GetFence()
	h.deleted[id] = h.deleted[id] || r.GetFence() && !model.LivesOn(r.GetReason())
	return &hostpb.DeleteSandboxResponse{Existed: existed, Truth: h.usage()}, nil
}

// GetSandbox describes a sandbox.
func (h *Host) GetSandbox(_ context.Context, r *hostpb.GetSandboxRequest) (*hostpb.GetSandboxResponse, error) {
	s, err := h.find(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	return &hostpb.GetSandboxResponse{Sandbox: s.Info}, nil
}

// ListSandboxes describes all sandboxes and volumes.
func (h *Host) ListSandboxes(context.Context, *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	list := &hostpb.ListSandboxesResponse{Volumes: &hostpb.VolumeList{Sizes: map[string]int64{}, Versions: map[string]int64{}}}
	for _, s := range h.sandboxes {
		list.Sandboxes = append(list.Sandboxes, s.Info)
	}
	for id, v := range h.volumes {
		list.Volumes.Sizes[id] = v.Size
		if s := h.holder(id); s == nil || !s.running() {
			list.Volumes.Versions[id] = v.Version
		}
	}
	return list, nil
}

// transition applies a change once for each generation.
func (h *Host) transition(id string, generation int64, change func(*sandbox) error) (*hostpb.Sandbox, error) {
	s, err := h.find(id)
	switch {
	case err != nil:
		return nil, err
	case generation < s.Info.GetGeneration():
		return nil, errStale(id)
	case generation > s.Info.GetGeneration():
		if err = change(s); errors.Is(err, fault.InsufficientCapacity) || errors.Is(err, fault.SnapshotNotFound) {
			return nil, err // the same generation can be requested again
		}
		s.Info.Generation, s.failure = generation, err
	}
	return s.Info, s.failure
}

func errStale(id string) error {
	return fault.New(fault.StaleGeneration, "the host has another generation of %s", id)
}

// PauseSandbox saves a sandbox.
func (h *Host) PauseSandbox(_ context.Context, r *hostpb.PauseSandboxRequest) (*hostpb.PauseSandboxResponse, error) {
	info, err := h.transition(r.GetSandboxId(), r.GetGeneration(), func(s *sandbox) error {
		switch {
		case !s.running():
		case r.GetReason() == "idle" && !s.idle():
			return fault.New(fault.StateConflict, "sandbox %s is in use again", r.GetSandboxId())
		default:
			h.stopGuest(s)
			s.Files, s.Info.WithMemory = s.Files.saved(r.GetWithMemory()), r.GetWithMemory()
		}
		return nil
	})
	return &hostpb.PauseSandboxResponse{Sandbox: info, Truth: h.usage()}, err
}

// ResumeSandbox starts a paused sandbox. From damaged state, it starts only without files.
func (h *Host) ResumeSandbox(_ context.Context, r *hostpb.ResumeSandboxRequest) (*hostpb.ResumeSandboxResponse, error) {
	info, err := h.transition(r.GetSandboxId(), r.GetGeneration(), func(s *sandbox) error {
		switch err := h.admit(); {
		case s.running():
			return nil
		case err != nil:
			return err
		case s.damaged && !r.GetFilesOnly():
			return fault.Wrap(fault.ResumeFailed, errDamaged(r.GetSandboxId()), "sandbox %s", r.GetSandboxId())
		case s.damaged:
			clear(s.Files)
		}
		s.Files, s.damaged = s.Files.saved(!r.GetFilesOnly()), false
		return h.startGuest(s)
	})
	return &hostpb.ResumeSandboxResponse{Sandbox: info, Truth: h.usage()}, err
}

// UpdateSandbox records the revision of a sandbox's network.
func (h *Host) UpdateSandbox(_ context.Context, r *hostpb.UpdateSandboxRequest) (*hostpb.UpdateSandboxResponse, error) {
	s, err := h.find(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	s.Info.NetworkRevision = max(s.Info.GetNetworkRevision(), r.GetRevision())
	return &hostpb.UpdateSandboxResponse{Sandbox: s.Info, RotatesTokens: true}, nil
}

// ResizeSandbox raises the size of a running sandbox.
func (h *Host) ResizeSandbox(_ context.Context, r *hostpb.ResizeSandboxRequest) (*hostpb.ResizeSandboxResponse, error) {
	s, err := h.findRunning(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	size := s.Info.GetResources()
	size.MilliCpu, size.MemBytes = max(size.GetMilliCpu(), r.GetMilliCpu()), max(size.GetMemBytes(), r.GetMemBytes())
	return &hostpb.ResizeSandboxResponse{Sandbox: s.Info, Truth: h.usage()}, nil
}
