package forks_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/test/forks/memop"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestSavesSurviveCrashes(t *testing.T) {
	tier.Long(t)
	h := &history{family: startFamily(t), random: rand.New(rand.NewPCG(tier.Seed(t), 3))}
	h.run(1, h.steps, h.steps,
		h.crash("save.pages", h.trySnapshot), h.crash("snapshot.kept", h.trySnapshot), h.crash("snapshot.confirm", h.trySnapshot),
		h.crash("save.pages", h.tryPause), h.crash("pause.kept", h.tryPause))
}

func TestSavesSurviveFullDisks(t *testing.T) {
	tier.Long(t)
	h := &history{family: startSmallFamily(t), random: rand.New(rand.NewPCG(tier.Seed(t), 4))}
	events := []func(){h.steps}
	for _, late := range []bool{false, true, true} {
		events = append(events, h.fullDisk(late, h.trySnapshot), h.fullDisk(late, h.tryPause))
	}
	h.run(1, events...)
}

func TestSavesContainDamage(t *testing.T) {
	tier.Long(t)
	for _, share := range []string{"true", "false"} {
		t.Run("share_memory="+share, func(t *testing.T) {
			h := &history{family: startFamily(t, "PADDOCK_SHARE_MEMORY="+share), random: rand.New(rand.NewPCG(tier.Seed(t), 5))}
			events := []func(){h.steps, func() { h.damagePause(hostdisk.BitRot, false) }}
			for _, how := range hostdisk.Damages {
				events = append(events, func() { h.damageSnapshot(how) }, func() { h.damagePause(how, true) })
			}
			h.run(1, events...)
		})
	}
}

// steps takes snapshots that share most of their pages, and deletes any two snapshots.
func (h *history) steps() {
	m := h.running()
	for range 4 {
		h.apply(m, randomOp(h.random), randomOp(h.random), randomOp(h.random))
		h.snapshotOf(m)
	}
	for range 2 {
		h.remove(h.anySnapshot())
	}
}

// trySnapshot names the snapshot, so that reconcile can tell it from the temporary one of a fork.
func (h *history) trySnapshot(m *member) error {
	_, err := h.Master.CreateSnapshot(h.t.Context(), client.SnapshotRequest{SandboxID: m.id, Name: m.id})
	return err
}

func (h *history) tryPause(m *member) error {
	_, err := h.Master.PauseSandbox(h.t.Context(), client.PauseRequest{SandboxID: m.id})
	return err
}

// mark writes a MiB that nothing else contains, and returns some bytes from its middle.
func (h *history) mark(m *member, region int) []byte {
	const length = 1 << 20
	offset := h.random.IntN(memop.RegionSize/length) * length
	h.apply(m, memop.Op{Kind: memop.Store, Region: region, Offset: offset, Length: length, Seed: h.random.Uint32()})
	return m.want.regions[region][offset+length/2:][:64]
}

// aroundFault disturbs a save that has an earlier one to build on. The saves before and after it join the history.
func (h *history) aroundFault(disturb func(*member)) {
	m := h.running()
	h.snapshotOf(m)
	h.mark(m, memop.Heap)
	h.mark(m, memop.LayerFile)
	disturb(m)
	h.reconcile(m)
	h.snapshotOf(m)
	h.Eventually("the removal of unfinished saves", func() bool { return len(h.disk().Drafts()) == 0 })
}

// crash returns an event that kills the cubelet at a failpoint of a save.
func (h *history) crash(point string, save func(*member) error) func() {
	return func() {
		h.aroundFault(func(m *member) {
			cubelet := h.Spawn("cubelet", "cubelet", fail.Variable+"=cubelet."+point+"=crash")
			h.WaitReady()
			h.await(m)
			done := make(chan error, 1)
			go func() { done <- save(m) }()
			h.Eventually("the crash at "+point, func() bool { return !cubelet.Running() })
			h.restartCubelet()
			h.t.Logf("the save that crashed at %s returned %v", point, <-done)
		})
	}
}

// fullDisk returns an event that fills the disk before a save, or during it.
func (h *history) fullDisk(late bool, save func(*member) error) func() {
	return func() {
		h.aroundFault(func(m *member) {
			free := h.random.Int64N(3 << 20)
			err := h.disk().WhileFull(h.Process("cubelet"), free, late, func() error { return save(m) })
			h.t.Logf("with %d bytes free, the save returned %v", free, err)
			if !errors.Is(err, fault.DiskFull) && (err != nil || !late) {
				h.t.Fatalf("want %s", fault.DiskFull)
			}
			h.WaitReady()
		})
	}
}

const damaged = "memory_image_damaged"

// damageSnapshot damages a page that only the two latest snapshots have. The next must be intact.
func (h *history) damageSnapshot(how hostdisk.Damage) {
	m, region := h.running(), []int{memop.Heap, memop.LayerFile, memop.MemoryFile}[h.random.IntN(3)]
	marker := h.mark(m, region)
	first, second := h.snapshotOf(m), h.snapshotOf(m)
	h.disk().Damage(h.disk().Snapshot(second.id), marker, how)
	h.snapshotOf(m) // before a restore reveals the damage
	if created := h.Try("sandbox", "create", second.id); created.Code == 0 {
		clone := &member{id: strings.TrimSpace(created.Stdout)}
		h.touchDamage(clone, region)
		h.awaitDamage(clone)
	} else {
		h.namesDamage(created.Stderr)
	}
	h.remove(first)
	h.remove(second)
}

// damagePause damages the memory of a paused clone, which must keep its files.
func (h *history) damagePause(how hostdisk.Damage, touch bool) {
	parent := h.running()
	m := &member{id: h.sandbox("clone", parent.id), want: parent.want.copy()}
	h.mark(m, memop.LayerFile)
	marker := h.mark(m, memop.Heap)
	h.sandbox("pause", m.id)
	h.disk().Damage(h.disk().Paused(m.id), marker, how)
	if resumed := h.Try("sandbox", "resume", m.id); resumed.Code == 0 {
		if touch {
			h.touchDamage(m, memop.Heap)
		}
		if s := h.awaitDamage(m); s.Status != client.SandboxPaused {
			h.t.Fatalf("the sandbox is not paused: %+v", s)
		}
	} else {
		h.namesDamage(resumed.Stderr)
	}
	h.namesDamage(h.Try("sandbox", "resume", m.id).Stderr)
	h.sandbox("resume", "--files-only", m.id)
	if h.Must("sandbox", "exec", m.id, "--", "/bin/cat", "/changing") != string(m.want.regions[memop.LayerFile][:]) {
		h.t.Fatalf("the recovered file of %s has wrong bytes", m.id)
	}
	h.sandbox("delete", m.id)
}

func (h *history) touchDamage(m *member, region int) {
	h.t.Helper()
	if _, err := h.ask(m, []memop.Op{{Kind: memop.Load, Region: region, Length: memop.RegionSize}}); err == nil {
		h.t.Fatalf("%s has read a damaged page", m.id)
	}
}

func (h *history) awaitDamage(m *member) (s *client.Sandbox) {
	h.t.Helper()
	h.Eventually("the stop of "+m.id, func() bool {
		var err error
		s, err = h.Master.GetSandbox(h.t.Context(), m.id)
		return err == nil && s.Status != client.SandboxRunning && s.Status != client.SandboxPausing
	})
	h.namesDamage(s.Reason)
	return s
}

func (h *history) namesDamage(message string) {
	h.t.Helper()
	if !strings.Contains(message, damaged) {
		h.t.Fatalf("got %q, want %s", message, damaged)
	}
}
