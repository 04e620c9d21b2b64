package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"testing"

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

// stubCache has one idle artifact, whose removal frees no real space.
type stubCache struct{ bytes int64 }

func (c *stubCache) droppableLocked() int64         { return c.bytes }
func (c *stubCache) unneededTemplatesLocked() int64 { return c.bytes }
func (c *stubCache) sleeperTemplatesLocked() int64  { return 0 }

func (c *stubCache) dropOne(context.Context) bool {
	had := c.bytes > 0
	c.bytes = 0
	return had
}

func newTestEnvironment(t *testing.T, capacity host.Resources) *environment {
	l := newLedger(config.Cubelet{NodeID: "host"}, t.TempDir())
	l.cache, l.allocatable, l.revision.limit = &stubCache{}, capacity, revisionBlock
	l.heartbeatSoon = func() {}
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
		if err := l.checkAdmissionLocked(e); !errors.Is(err, want) {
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
