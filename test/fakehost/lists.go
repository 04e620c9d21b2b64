package fakehost

import (
	"context"
	"fmt"
	"hash/fnv"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ListSandboxes describes the sandboxes and volumes that the filter names, or all. No sandbox has an autosave.
func (h *Host) ListSandboxes(_ context.Context, r *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	list, filter := &hostpb.ListSandboxesResponse{Machine: string(h.Origin.Machine)}, r.GetFilter()
	if filter == nil {
		h.lists++
		for _, s := range h.Sandboxes {
			list.Sandboxes = append(list.Sandboxes, s.Sandbox)
		}
	}
	for _, id := range filter.GetSandboxIds() {
		if s := h.Sandboxes[id]; s != nil {
			list.Sandboxes = append(list.Sandboxes, s.Sandbox)
		}
	}
	if h.Volumes != nil && (filter == nil || filter.GetVolumes()) {
		list.Volumes = h.volumeList()
	}
	return list, nil
}

func (h *Host) volumeList() *hostpb.VolumeList {
	list := &hostpb.VolumeList{Sizes: map[string]int64{}, Versions: map[string]int64{}}
	for id, v := range h.Volumes {
		list.Sizes[id] = v.Size
		if s := h.holder(id); s == nil || s.paused() {
			list.Versions[id] = v.Version
		}
	}
	return list
}

// ListSnapshots describes all snapshots.
func (h *Host) ListSnapshots(context.Context, *hostpb.ListSnapshotsRequest) (*hostpb.ListSnapshotsResponse, error) {
	list := &hostpb.ListSnapshotsResponse{}
	for _, n := range h.Snapshots {
		list.Snapshots = append(list.Snapshots, n.Snapshot)
	}
	return list, nil
}

// ListChanges returns the sandboxes that have changed since a cursor.
func (h *Host) ListChanges(_ context.Context, r *hostpb.ListChangesRequest) (*hostpb.ListChangesResponse, error) {
	h.sweeps++
	changes := &hostpb.ListChangesResponse{}
	changes.SandboxIds, changes.Cursor, changes.Complete = h.changes.Since(r.GetCursor())
	for id := range h.Snapshots {
		changes.StorageDigest += digest(id)
	}
	volumes := h.volumeList()
	for id := range volumes.GetSizes() {
		version, closed := volumes.GetVersions()[id]
		changes.StorageDigest += digest(id, version, closed)
	}
	return changes, nil
}

func digest(values ...any) uint64 {
	hash := fnv.New64a()
	fmt.Fprintln(hash, values...)
	return hash.Sum64()
}

// Asked returns how often masters have asked the host for its changes, and for all of its sandboxes.
func (h *Host) Asked() (sweeps, lists int) {
	h.Lock()
	defer h.Unlock()
	return h.sweeps, h.lists
}
