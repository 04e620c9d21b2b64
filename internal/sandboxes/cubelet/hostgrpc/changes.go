package hostgrpc

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/changelog"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ListSandboxes returns the sandboxes and the volumes on the host.
func (s *Server) ListSandboxes(_ context.Context, r *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	list, f := s.c.List, r.GetFilter()
	if f.GetAutosaved() {
		list = s.c.ListForAutosaves
	}
	resp := &hostpb.ListSandboxesResponse{Sandboxes: list(), Machine: string(s.c.Machine())}
	if f == nil || f.GetVolumes() {
		resp.Volumes = s.c.Volumes()
	}
	if f != nil && !f.GetAutosaved() {
		ids := slices.Sorted(slices.Values(f.GetSandboxIds()))
		resp.Sandboxes = slices.DeleteFunc(resp.Sandboxes, func(m *hostpb.Sandbox) bool {
			_, named := slices.BinarySearch(ids, m.GetSandboxId())
			return !named
		})
	}
	return resp, nil
}

// ListChanges returns what has changed on the host since an earlier call.
func (s *Server) ListChanges(_ context.Context, r *hostpb.ListChangesRequest) (*hostpb.ListChangesResponse, error) {
	resp := s.changes.since(r.GetCursor(), s.c.List)
	resp.StorageDigest = storageDigest(s.c.Snapshots(), s.c.Volumes())
	return resp, nil
}

// changes finds changed sandboxes by comparing lists, so no way of changing one can miss it.
type changes struct {
	mu   sync.Mutex
	last map[string]condition
	log  changelog.Log
}

// condition is the part of a sandbox that the master compares with its row.
type condition struct {
	state                                                      hostpb.SandboxState
	generation, networkRevision, milliCPU, memBytes, incidents int64
}

func (c *changes) since(cursor string, list func() []*hostpb.Sandbox) *hostpb.ListChangesResponse {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := make(map[string]condition, len(c.last))
	for _, m := range list() {
		id := m.GetSandboxId()
		now[id] = condition{
			m.GetState(), m.GetGeneration(), m.GetNetworkRevision(), m.GetResources().GetMilliCpu(), m.GetResources().GetMemBytes(), m.GetIncidentRevision(),
		}
		if was, known := c.last[id]; !known || was != now[id] {
			c.log.Add(id)
		}
		delete(c.last, id)
	}
	for id := range c.last {
		c.log.Add(id)
	}
	c.last = now
	resp := &hostpb.ListChangesResponse{}
	resp.SandboxIds, resp.Cursor, resp.Complete = c.log.Since(cursor)
	return resp
}

var digestSeed = maphash.MakeSeed()

func storageDigest(snapshots []*hostpb.Snapshot, volumes *hostpb.VolumeList) (sum uint64) {
	type item struct {
		id            string
		size, version int64
	}
	for _, n := range snapshots {
		sum += maphash.Comparable(digestSeed, item{n.GetSnapshotId(), n.GetSizeBytes(), 0})
	}
	for id, size := range volumes.GetSizes() {
		sum += maphash.Comparable(digestSeed, item{id, size, volumes.GetVersions()[id]})
	}
	return sum
}
