package forks_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/forks/memop"
	"github.com/paddock-dev/paddock/test/tier"
)

// The first quarter also has pauses and rollbacks. After that, one kernel takes every snapshot.
func TestSuccessiveSnapshotsDoNotGrow(t *testing.T) {
	tier.Long(t)
	const total, kept, quarter = 1000, 10, 250
	h := &history{family: startSmallFamily(t), random: rand.New(rand.NewPCG(tier.Seed(t), 6))}
	m, disk := h.founder(), h.disk()
	h.sandboxes = []*member{m}
	h.apply(m, everywhere(memop.Store, 0)...) // ends the sharing with its child, so that later writes add no pages
	before := disk.Used()
	descriptors := func(pid int) int64 { return int64(len(disk.Glob("/proc", fmt.Sprint(pid), "fd", "*"))) }
	var used, restored, packs, ofCubelet, ofKernel []int64
	for n := range total {
		if n < quarter && n%20 == 19 {
			h.rollback()
			h.pause()
		}
		ops := everywhere(memop.Store, 0)
		for i := range ops {
			length := 1 + h.random.IntN(128<<10)
			ops[i].Offset, ops[i].Length, ops[i].Seed = h.random.IntN(memop.RegionSize-length), length, h.random.Uint32()
		}
		h.apply(m, ops...)
		s, err := h.Master.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: m.id})
		h.Check(err)
		if h.snapshots = append(h.snapshots, &member{id: s.SnapshotID, want: m.want.copy(), source: m}); len(h.snapshots) > kept {
			h.remove(h.snapshots[0])
		}
		dir := disk.Snapshot(s.SnapshotID)
		size, err := savedstate.DiskUsage(dir)
		h.Check(err)
		_, record := disk.Sandbox(m.id)
		used, restored, packs = append(used, disk.Used()-before), append(restored, size), append(packs, int64(len(disk.Glob(dir, "*", "*.pack"))))
		ofCubelet, ofKernel = append(ofCubelet, descriptors(h.Process("cubelet").PID)), append(ofKernel, descriptors(record.Kernel.PID))
	}

	atMost := func(what string, got, limit int64) {
		if t.Logf("%s: %d, limit %d", what, got, limit); got <= 0 || got > limit {
			t.Errorf("%s: out of range", what)
		}
	}
	// Compaction makes sizes rise and fall, so peaks are compared. Calls in progress hold descriptors, so their minimums are.
	atMost("disk in the second half", slices.Max(used[total/2:]), slices.Max(used[:total/2])*5/4)
	atMost("disk for ten snapshots and the sandbox", slices.Max(used), 5*used[0])
	atMost("bytes behind one restore", slices.Max(restored), restored[0]*5/2)
	atMost("packs behind one restore", slices.Max(packs), 32)
	atMost("descriptors of the cubelet", slices.Min(ofCubelet[total-kept:]), slices.Min(ofCubelet[:kept])+5)
	atMost("descriptors of the sandbox's kernel", slices.Min(ofKernel[total-kept:]), slices.Min(ofKernel[quarter:][:kept])+5)
	h.finish()
	h.Eventually("the release of the disk space", func() bool { return disk.Used() <= before })
}
