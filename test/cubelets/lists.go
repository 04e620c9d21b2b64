package cubelets

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ListSandboxes returns the sandboxes that the filter names, or all. None has an autosave.
func (h *Host) ListSandboxes(_ context.Context, q *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	resp := &hostpb.ListSandboxesResponse{}
	if q.GetFilter() == nil {
		for _, box := range h.boxes {
			resp.Sandboxes = append(resp.Sandboxes, proto.CloneOf(box))
		}
		h.lists++
	}
	for _, id := range q.GetFilter().GetSandboxIds() {
		if box, ok := h.boxes[id]; ok {
			resp.Sandboxes = append(resp.Sandboxes, proto.CloneOf(box))
		}
	}
	return resp, nil
}

// ListChanges returns the sandboxes that have changed since a cursor.
func (h *Host) ListChanges(_ context.Context, q *hostpb.ListChangesRequest) (*hostpb.ListChangesResponse, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	resp := &hostpb.ListChangesResponse{}
	resp.SandboxIds, resp.Cursor, resp.Complete = h.changes.Since(q.GetCursor())
	h.sweeps++
	return resp, nil
}

// ListSnapshots returns none.
func (h *Host) ListSnapshots(context.Context, *hostpb.ListSnapshotsRequest) (*hostpb.ListSnapshotsResponse, error) {
	return &hostpb.ListSnapshotsResponse{}, nil
}

// Asked returns how often masters have asked the host for its changes, and for all of its sandboxes.
func (h *Host) Asked() (sweeps, lists int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sweeps, h.lists
}

// Lose removes a sandbox behind the masters' backs.
func (h *Host) Lose(id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.remove(id)
}

func (h *Host) remove(id string) (existed bool) {
	box, existed := h.boxes[id]
	if existed {
		delete(h.boxes, id)
		h.used = h.used.Sub(share(box))
		h.revision++
		h.changes.Add(id)
	}
	return existed
}
