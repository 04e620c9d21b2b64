package fakehost

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Damage makes the saved state of a paused sandbox or a snapshot fail its checksums.
func (h *Host) Damage(id string) {
	h.Lock()
	defer h.Unlock()
	if s := h.Sandboxes[id]; s != nil {
		s.damaged = true
	}
	if n := h.Snapshots[id]; n != nil {
		n.damaged = true
	}
}

func errDamaged(id string) error {
	return fault.New(fault.MemoryImageDamaged, "the saved state of %s does not match its checksums", id)
}

// VerifyState reports what Damage has done.
func (h *Host) VerifyState(_ context.Context, r *hostpb.VerifyStateRequest) (*hostpb.VerifyStateResponse, error) {
	if s, n := h.Sandboxes[r.GetId()], h.Snapshots[r.GetId()]; s != nil && s.damaged || n != nil && n.damaged {
		return &hostpb.VerifyStateResponse{Damage: errDamaged(r.GetId()).Error()}, nil
	}
	return &hostpb.VerifyStateResponse{}, nil
}

func (h *Host) repair(id string, in incoming) error {
	switch s := h.Sandboxes[id]; {
	case h.Snapshots[id] != nil:
		h.Snapshots[id] = in.snapshot
	case s != nil && s.paused():
		s.Files, s.damaged = in.sandbox.Files, false
	default:
		return fault.New(fault.StateConflict, "host %s does not have %s in the state of its copy", h.o.ID, id)
	}
	return nil
}
