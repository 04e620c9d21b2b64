package cubelet

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// stubDriver runs nothing.
type stubDriver struct {
	runtime.Driver
	can runtime.Capabilities
}

func (d stubDriver) Capabilities() runtime.Capabilities { return d.can }
func (stubDriver) Overhead(int64) int64                 { return 0 }

// stubCache has one idle artifact, whose eviction frees no real space.
type stubCache struct{ bytes int64 }

func (c *stubCache) idleLocked(string) (string, int64) { return "idle", c.bytes }
func (c *stubCache) sleepersLocked() int64             { return 0 }
func (c *stubCache) evictArtifactLocked(string) bool   { c.bytes = 0; return true }

func newTestEnvironment(t *testing.T, capacity host.Resources) *environment {
	l := newLedger(config.Cubelet{NodeID: "host"}, t.TempDir())
	l.cache, l.allocatable, l.revision.limit = &stubCache{}, capacity, revisionBlock
	return &environment{ledger: l, log: slog.New(slog.DiscardHandler), journal: journal.Journal{Dir: t.TempDir()}}
}

func newTestRunner(env *environment, spec journal.Spec, current state) *Runner {
	return &Runner{
		immutable: immutable{env: env, ledger: env.ledger, id: spec.ID, spec: spec, shape: env.shapeOf(spec), driver: stubDriver{}, cancelAlive: func() {}},
		guarded:   guarded{state: current, reserved: true},
	}
}

func TestLedgerAdmitsWhatFits(t *testing.T) {
	env := newTestEnvironment(t, host.Resources{MemBytes: 100, Slots: 10})
	l := env.ledger
	expect := func(memory int64, want error) {
		t.Helper()
		e := journal.Entry{Spec: journal.Spec{Resources: host.Resources{MemBytes: memory, Slots: 1}}}
		if err := l.checkAdmissionLocked(e, host.Resources{}, 0); !errors.Is(err, want) {
			t.Errorf("%d bytes: %v, want %v", memory, err, want)
		}
	}
	s := newTestRunner(env, journal.Spec{ID: "a", Resources: host.Resources{MemBytes: 60, DiskBytes: 5, Slots: 1}}, starting)
	l.sandboxes[s.id] = s
	expect(40, nil)
	expect(41, fault.InsufficientCapacity)
	l.createLimit = 1
	expect(40, fault.HostBusy)

	s.stepLocked(onFoundPaused)
	s.reserved, s.status.Saved = false, &savedstate.State{Bytes: 7}
	expect(100, nil)
	if used := l.usedLocked(); used != (host.Resources{DiskBytes: 7}) {
		t.Errorf("a paused sandbox holds %+v", used)
	}
	l.closing = true
	expect(1, fault.HostUnreachable)
}

func TestLedgerEvictsOnlyIfThatHelps(t *testing.T) {
	for need, evicts := range map[int64]bool{0: false, 1 << 55: true, 1 << 57: false} {
		l, cache := newTestEnvironment(t, host.Resources{}).ledger, &stubCache{1 << 56}
		l.cache = cache
		if l.reclaimDiskLocked(need, ""); (cache.bytes == 0) != evicts {
			t.Errorf("for %d bytes, %d stay cached", need, cache.bytes)
		}
	}
}

func TestSleepersReserveWhatTheySaved(t *testing.T) {
	const limit = 100 << 10
	env := newTestEnvironment(t, host.Resources{})
	l := env.ledger
	l.reservesSaved, l.quota.DiskBytes = true, new(int64(limit))
	add := func(id string, layer, saved int64) *Runner {
		s := newTestRunner(env, journal.Spec{ID: id, Resources: host.Resources{DiskBytes: layer}}, running)
		if l.sandboxes[id] = s; saved > 0 {
			s.state, s.reserved, s.status.Saved = paused, false, &savedstate.State{Bytes: saved}
		}
		return s
	}
	create := func(layer int64) error {
		return l.checkAdmissionLocked(journal.Entry{Spec: journal.Spec{Resources: host.Resources{DiskBytes: layer}}}, host.Resources{}, l.leftByCreateLocked(layer))
	}
	resume := func(s *Runner) error { return l.checkAdmissionLocked(s.entry(), s.reservation(), 0) }

	large, small, full := add("large", 40<<10, 2<<10), add("small", 30<<10, 3<<10), add("full", 4<<10, 5<<10)
	if used, all := l.usedLocked(), l.usageLocked().GetSleepers(); used.DiskBytes != 10<<10 || all.GetBytes() != 10<<10 || all.GetWakeRoom() != 38<<10 || all.GetExcess() != 0 {
		t.Fatalf("they hold %+v, and are reported as %v", used, all)
	}
	if create(52<<10) != nil || !errors.Is(create(52<<10+1), fault.InsufficientCapacity) {
		t.Error("a create must leave exactly the room of the largest sleeper")
	}
	add("created", 52<<10, 0)
	if err := resume(large); err != nil {
		t.Errorf("a resume may use that room: %v", err)
	}
	large.state, large.reserved, large.status.Saved = running, true, nil
	if !errors.Is(resume(small), fault.InsufficientCapacity) || resume(full) != nil {
		t.Error("on a full host, only a sandbox that has all of its disk may resume")
	}

	*l.quota.DiskBytes = limit / 2
	large.state, large.reserved, large.status.Saved = rollingBack, false, &savedstate.State{Bytes: 1}
	if err := resume(large); err != nil {
		t.Errorf("a rollback lost its disk: %v", err)
	}
	if l.reservesSaved = false; resume(small) != nil || l.usageLocked().GetSleepers() != nil {
		t.Error("without the setting, a paused sandbox keeps its disk")
	}
}

func TestShortageCountsAsExcessOnlyIfEvictionsHelp(t *testing.T) {
	env := newTestEnvironment(t, host.Resources{DiskBytes: 1000})
	l, s := env.ledger, newTestRunner(env, journal.Spec{ID: "a", Resources: host.Resources{DiskBytes: 100}}, paused)
	l.reservesSaved, l.sandboxes[s.id] = true, s
	s.reserved, s.status.Saved = false, &savedstate.State{Bytes: 50}
	if l.noteShortageLocked(51, time.Now()) || l.sleepersLocked().Excess != 0 {
		t.Error("it asks for more than it could get")
	}
	if !l.noteShortageLocked(20, time.Now().Add(-2*shortageTime)) || l.sleepersLocked().Excess != 0 {
		t.Error("an old shortage counts")
	}
	if !l.noteShortageLocked(20, time.Now().Add(time.Hour)) || l.sleepersLocked().Excess != 20 {
		t.Errorf("it reports %+v", l.sleepersLocked())
	}
}
