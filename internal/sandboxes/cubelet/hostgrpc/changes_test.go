package hostgrpc

import (
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func TestChangesAreFoundForEachCursor(t *testing.T) {
	var c changes
	list := []*hostpb.Sandbox{{SandboxId: "same"}, {SandboxId: "exits"}, {SandboxId: "grows"}, {SandboxId: "updated"}, {SandboxId: "resumed"}, {SandboxId: "removed"}}
	since := func(cursor string) *hostpb.ListChangesResponse {
		return c.since(cursor, func() []*hostpb.Sandbox { return list })
	}
	start := since("")
	list[1].State, list[2].Resources, list[3].NetworkRevision, list[4].Generation = hostpb.SandboxState_SANDBOX_STATE_EXITED, &hostpb.Resources{MemBytes: 1}, 1, 2
	list[5] = &hostpb.Sandbox{SandboxId: "added"}
	for range 2 { // as two masters would ask
		got := since(start.GetCursor())
		if want := []string{"added", "exits", "grows", "removed", "resumed", "updated"}; !got.GetComplete() || !slices.Equal(got.GetSandboxIds(), want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if next := since(got.GetCursor()); !next.GetComplete() || len(next.GetSandboxIds()) != 0 {
			t.Errorf("without a change: got %v", next)
		}
	}
}

func TestStorageDigestFollowsSnapshotsAndVolumes(t *testing.T) {
	snapshots := func(size int64) []*hostpb.Snapshot { return []*hostpb.Snapshot{{SnapshotId: "n", SizeBytes: size}} }
	volumes := func(version int64) *hostpb.VolumeList {
		return &hostpb.VolumeList{Sizes: map[string]int64{"v": 1}, Versions: map[string]int64{"v": version}}
	}
	digests := map[uint64]bool{}
	for range 2 {
		for _, d := range []uint64{storageDigest(nil, nil), storageDigest(snapshots(1), nil), storageDigest(snapshots(2), nil), storageDigest(nil, volumes(1)), storageDigest(nil, volumes(2))} {
			digests[d] = true
		}
	}
	if len(digests) != 5 {
		t.Errorf("five states have %d digests", len(digests))
	}
}
