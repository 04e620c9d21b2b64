package fakehost

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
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

const (
	running = hostpb.SandboxState_SANDBOX_STATE_RUNNING
	paused  = hostpb.SandboxState_SANDBOX_STATE_PAUSED
)

// Sandbox is a sandbox of a host. A transfer carries its exported fields.
type Sandbox struct {
	*hostpb.Sandbox
	Spec  *hostpb.CreateSandboxRequest
	Files files
	Bulk  int64 // see SetBulk

	counted host.Resources // its part of Host.reserved
	guest   *guest         // nil while it is paused
	starts  int
	failure error // the result of the current generation's transition
	damaged bool
	uses    int
	usedAt  time.Time
}

func (s *Sandbox) paused() bool { return s.GetState() == paused }

// Add gives the host a sandbox that no master has sent.
func (h *Host) Add(info *hostpb.Sandbox) {
	h.Lock()
	defer h.Unlock()
	h.add(&Sandbox{Sandbox: info})
}

// Lose removes a sandbox behind the masters' backs.
func (h *Host) Lose(id string) {
	h.Lock()
	defer h.Unlock()
	h.remove(id)
}

func (h *Host) add(s *Sandbox) {
	h.Sandboxes[s.GetSandboxId()] = s
	h.changed(s)
}

// start runs a sandbox that has been admitted.
func (h *Host) start(s *Sandbox) error {
	ip, err := h.startGuest(s)
	if err != nil {
		return err
	}
	s.starts++
	s.State, s.Ip, s.KeptBytes, s.WithMemory = running, ip, 0, false
	return nil
}

// suspend leaves a sandbox paused, and closes its volumes.
func (h *Host) suspend(s *Sandbox) {
	if s.paused() {
		return
	}
	s.stopGuest()
	s.State, s.Ip, s.KeptBytes = paused, "", savedBytes+s.Bulk
	for _, id := range s.GetVolumeIds() {
		if v := h.Volumes[id]; v != nil {
			v.Version++
		}
	}
	if marked := h.markedIdle[s.GetSandboxId()]; marked != nil {
		close(marked)
		delete(h.markedIdle, s.GetSandboxId())
	}
}

func (h *Host) find(id string) (*Sandbox, error) {
	if s := h.Sandboxes[id]; s != nil {
		return s, nil
	}
	return nil, fault.New(fault.SandboxNotFound, "sandbox %s on host %s", id, h.o.ID)
}

func (h *Host) remove(id string) {
	if s := h.Sandboxes[id]; s != nil {
		h.suspend(s)
		delete(h.Sandboxes, id)
		h.changed(s)
	}
}

// CreateSandbox starts a sandbox from a template or a snapshot.
func (h *Host) CreateSandbox(_ context.Context, r *hostpb.CreateSandboxRequest) (*hostpb.CreateSandboxResponse, error) {
	id := r.GetSandboxId()
	switch s := h.Sandboxes[id]; {
	case s != nil:
		return &hostpb.CreateSandboxResponse{Sandbox: s.Sandbox, Truth: h.truth()}, nil
	case h.fenced[id]:
		return nil, fault.New(fault.SandboxNotReady, "sandbox %s was deleted", id)
	case !h.Artifacts[r.GetArtifactId()]:
		return nil, fault.New(fault.ArtifactNotFound, "artifact %s", r.GetArtifactId())
	}
	s := &Sandbox{Spec: r, Files: files{}, Sandbox: &hostpb.Sandbox{
		SandboxId: id, TemplateId: r.GetTemplateId(), ArtifactId: r.GetArtifactId(), Resources: proto.CloneOf(r.GetResources()),
		Generation: r.GetGeneration(), NetworkRevision: r.GetNetworkRevision(), Driver: cmp.Or(r.GetDriver(), host.DriverRunsc),
	}}
	if r.GetSnapshotId() != "" {
		n, err := h.intactSnapshot(r.GetSnapshotId())
		if err != nil {
			return nil, err
		}
		if n.GetWithMemory() && !proto.Equal(n.Privileges, r.GetPrivileges()) {
			return nil, fault.New(fault.InvalidInput, "snapshot %s was taken with different privileges", r.GetSnapshotId())
		}
		s.Files = maps.Clone(n.Files)
	}
	if err := h.admit(ResourcesOf(r.GetResources())); err != nil {
		return nil, err
	}
	disk := room.Claim{Kind: room.Create, Bytes: s.disk(), Disk: s.disk()}
	for _, m := range r.GetVolumes() {
		if h.Volumes[m.GetVolumeId()] == nil {
			disk.Bytes += m.GetSizeBytes()
		}
	}
	if err := h.claim(disk, nil); err != nil {
		return nil, err
	}
	if err := h.attachVolumes(s); err != nil {
		return nil, err
	}
	if err := h.start(s); err != nil {
		return nil, err
	}
	h.add(s)
	return &hostpb.CreateSandboxResponse{Sandbox: s.Sandbox, Truth: h.truth()}, nil
}

// DeleteSandbox removes a sandbox in any state.
func (h *Host) DeleteSandbox(_ context.Context, r *hostpb.DeleteSandboxRequest) (*hostpb.DeleteSandboxResponse, error) {
	id := r.GetSandboxId()
	s := h.Sandboxes[id]
	existed := s != nil
	if !existed || !model.LivesOn(r.GetReason()) || s.GetGeneration() <= 1 {
		h.remove(id)
	}
	if r.GetFence() && h.Volumes != nil {
		h.fenced[id] = true
		h.deleted[id] = h.deleted[id] || !model.LivesOn(r.GetReason())
	}
	return &hostpb.DeleteSandboxResponse{Existed: existed, Truth: h.truth(), Incidents: &hostpb.Incidents{}}, nil
}

// GetSandbox describes a sandbox.
func (h *Host) GetSandbox(_ context.Context, r *hostpb.GetSandboxRequest) (*hostpb.GetSandboxResponse, error) {
	s, err := h.find(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	return &hostpb.GetSandboxResponse{Sandbox: s.Sandbox}, nil
}

// transition applies a change once for each generation.
func (h *Host) transition(id string, generation int64, change func(*Sandbox) error) (*hostpb.Sandbox, error) {
	s, err := h.find(id)
	switch {
	case err != nil:
		return nil, err
	case generation < s.GetGeneration():
		return nil, errStale(id)
	case generation > s.GetGeneration():
		err = change(s)
		if _, waits := errors.AsType[*lack](err); waits || errors.Is(err, fault.InsufficientCapacity) || errors.Is(err, fault.SnapshotNotFound) {
			return nil, err // the same generation can be requested again
		}
		s.Generation, s.failure = generation, err
		h.changed(s)
		h.early.Fire()
	}
	return s.Sandbox, s.failure
}

var errNoMemory = fault.New(fault.Unsupported, "the driver cannot save memory")

func errStale(id string) error {
	return fault.New(fault.StaleGeneration, "the host has another generation of %s", id)
}

// PauseSandbox saves a sandbox.
func (h *Host) PauseSandbox(_ context.Context, r *hostpb.PauseSandboxRequest) (*hostpb.PauseSandboxResponse, error) {
	info, err := h.transition(r.GetSandboxId(), r.GetGeneration(), func(s *Sandbox) error {
		switch {
		case r.GetWithMemory() && h.NoMemory:
			return errNoMemory
		case s.paused():
		case r.GetReason() == "idle" && h.o.Guests && !s.unused():
			return fault.New(fault.StateConflict, "sandbox %s is in use again", r.GetSandboxId())
		default:
			h.suspend(s)
			s.Files, s.WithMemory = s.Files.saved(r.GetWithMemory()), r.GetWithMemory()
		}
		return nil
	})
	return &hostpb.PauseSandboxResponse{Sandbox: info, Truth: h.truth()}, err
}

// ResumeSandbox starts a paused sandbox. From damaged state, it starts only without files.
func (h *Host) ResumeSandbox(_ context.Context, r *hostpb.ResumeSandboxRequest) (*hostpb.ResumeSandboxResponse, error) {
	info, err := h.transition(r.GetSandboxId(), r.GetGeneration(), func(s *Sandbox) error {
		switch err := h.admitResume(s); {
		case !s.paused():
			return nil
		case err != nil:
			return err
		case s.damaged && !r.GetFilesOnly():
			return fault.Wrap(fault.ResumeFailed, errDamaged(r.GetSandboxId()), "sandbox %s", r.GetSandboxId())
		case s.damaged:
			clear(s.Files)
		}
		s.Files, s.damaged = s.Files.saved(!r.GetFilesOnly()), false
		return h.start(s)
	})
	return &hostpb.ResumeSandboxResponse{Sandbox: info, Truth: h.truth()}, err
}

// UpdateSandbox records the revision of a sandbox's network.
func (h *Host) UpdateSandbox(_ context.Context, r *hostpb.UpdateSandboxRequest) (*hostpb.UpdateSandboxResponse, error) {
	s, err := h.find(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	s.NetworkRevision = max(s.GetNetworkRevision(), r.GetRevision())
	h.changed(s)
	return &hostpb.UpdateSandboxResponse{Sandbox: s.Sandbox, RotatesTokens: true}, nil
}

// ResizeSandbox raises the size of a running sandbox.
func (h *Host) ResizeSandbox(_ context.Context, r *hostpb.ResizeSandboxRequest) (*hostpb.ResizeSandboxResponse, error) {
	s, err := h.findRunning(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	size := ResourcesOf(s.GetResources())
	growth := host.Resources{MilliCPU: max(0, r.GetMilliCpu()-size.MilliCPU), MemBytes: max(0, r.GetMemBytes()-size.MemBytes)}
	if err := h.admit(growth); err != nil {
		return nil, err
	}
	s.Resources = messageOf(size.Add(growth))
	h.changed(s)
	return &hostpb.ResizeSandboxResponse{Sandbox: s.Sandbox, Truth: h.truth()}, nil
}
