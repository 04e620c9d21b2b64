// Package forks_test checks that sandboxes which are restored from one image stay independent and complete.
package forks_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/forks/memop"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestForksMatchTheirModels(t *testing.T) {
	tier.Slice(t)
	f := startFamily(t)
	for n := range tier.Rounds(1, 1, 2) {
		seed := tier.Seed(t) + uint64(n)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := &history{family: family{f.For(t), t}, random: rand.New(rand.NewPCG(seed, 0))}
			h.run(tier.Size(2, 2, 8))
		})
	}
}

func TestForksOnMicroVM(t *testing.T) {
	tier.Long(t)
	h := &history{family: startFamily(t, service.DriverEnv("microvm")...), random: rand.New(rand.NewPCG(tier.Seed(t), 2))}
	h.run(2, h.interruptions()...)
}

func TestForksSurviveKillsDuringOperations(t *testing.T) {
	tier.Long(t)
	h := &history{family: startFamily(t), random: rand.New(rand.NewPCG(tier.Seed(t), 1))}
	h.run(5, slices.Repeat(h.interruptions(), 2)...)
}

// history is a random sequence of events among the descendants of one sandbox.
type history struct {
	family
	random               *rand.Rand
	sandboxes, snapshots []*member
}

// run has every kind of event in each round.
func (h *history) run(rounds int, more ...func()) {
	h.sandboxes = []*member{h.founder()}
	events := []func(){h.clone, h.clone, h.snapshot, h.createFromSnapshot, h.rollback, h.pause, h.pause, h.deleteSnapshot, h.killCubelet}
	events = append(events, more...)
	for range rounds {
		for _, i := range h.random.Perm(len(events)) {
			events[i]()
			h.limitSandboxes()
			for range 2 {
				ops := make([]memop.Op, 1+h.random.IntN(40))
				for i := range ops {
					ops[i] = randomOp(h.random)
				}
				h.apply(h.running(), ops...)
			}
		}
	}
	h.finish()
}

func (h *history) limitSandboxes() {
	for len(h.sandboxes) > 4 {
		i := h.random.IntN(2) // the oldest are the others' ancestors
		h.verifyAndDelete(h.sandboxes[i])
		h.sandboxes = slices.Delete(h.sandboxes, i, i+1)
	}
}

// finish verifies and deletes every snapshot and sandbox.
func (h *history) finish() {
	for len(h.snapshots) > 0 {
		h.deleteSnapshot()
		h.limitSandboxes()
	}
	for _, m := range h.sandboxes {
		h.verifyAndDelete(m)
	}
}

func (h *history) running() *member {
	m := h.sandboxes[h.random.IntN(len(h.sandboxes))]
	h.resume(m)
	return m
}

func (h *history) clone() {
	parent := h.running()
	for _, id := range strings.Fields(h.sandbox("clone", parent.id, "--count", fmt.Sprint(1+h.random.IntN(2)))) {
		h.sandboxes = append(h.sandboxes, &member{id: id, want: parent.want.copy()})
	}
}

func (h *history) pause() {
	m := h.running()
	h.sandbox("pause", m.id)
	m.paused = true
}

func (h *history) snapshot() { h.snapshotOf(h.running()) }

func (h *history) snapshotOf(m *member) *member {
	s := &member{id: h.sandbox("snapshot", m.id), want: m.want.copy(), source: m}
	h.snapshots = append(h.snapshots, s)
	return s
}

// oneOf picks a snapshot from the list, or takes one if that is empty.
func (h *history) oneOf(list []*member) *member {
	if len(list) == 0 {
		return h.snapshotOf(h.running())
	}
	return list[h.random.IntN(len(list))]
}

func (h *history) anySnapshot() *member { return h.oneOf(h.snapshots) }

func (h *history) createFromSnapshot() { h.createFrom(h.anySnapshot()) }

func (h *history) createFrom(s *member) {
	h.sandboxes = append(h.sandboxes, &member{id: h.sandbox("create", s.id), want: s.want.copy()})
}

// deleteSnapshot deletes a snapshot under a sandbox that has read almost none of it.
func (h *history) deleteSnapshot() {
	s := h.anySnapshot()
	h.createFrom(s)
	h.remove(s)
}

func (h *history) remove(s *member) {
	h.Check(h.Master.DeleteSnapshot(h.t.Context(), s.id))
	h.snapshots = slices.DeleteFunc(h.snapshots, func(other *member) bool { return other == s })
}

func (h *history) rollback() {
	s := h.oneOf(slices.DeleteFunc(slices.Clone(h.snapshots), func(s *member) bool { return !slices.Contains(h.sandboxes, s.source) }))
	h.apply(s.source, memop.Op{Kind: memop.Store, Length: memop.RegionSize, Seed: h.random.Uint32()})
	h.sandbox("rollback", s.source.id, s.id)
	s.source.want = s.want.copy()
}

func (h *history) killCubelet() {
	m := h.running()
	h.restartCubelet()
	h.await(m)
}

func (h *history) restartCubelet() {
	h.t.Log("kill the cubelet")
	h.Process("cubelet").Kill()
	h.Spawn("cubelet", "cubelet")
	h.WaitReady()
}

// Each generation replaces one region, and passes the others on unread.
func TestGenerationsDoNotGrow(t *testing.T) {
	tier.Slice(t)
	f := startFamily(t)
	m := f.founder()
	sizeAfter := func(generations int) int64 {
		for n := range generations {
			parent := m.id
			m.id = f.sandbox("clone", parent)
			f.sandbox("delete", parent)
			f.apply(m, memop.Op{Kind: memop.Store, Length: memop.RegionSize, Seed: uint32(100 + n)})
		}
		s, err := f.Master.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: m.id})
		f.Check(err)
		f.Check(f.Master.DeleteSnapshot(t.Context(), s.SnapshotID))
		return s.SizeBytes
	}
	first, last := sizeAfter(1), sizeAfter(tier.Size(6, 6, 50))
	t.Logf("the first generation saves %d KiB, and the last %d KiB", first>>10, last>>10)
	// The heaps of the guest and the holder vary by a few MiB.
	if first < memop.Regions*memop.RegionSize || last > first+3*memop.RegionSize {
		t.Error("the saved state is incomplete, or has grown")
	}
	f.verifyAndDelete(m)
}
