package jobs

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

var discard = slog.New(slog.DiscardHandler)

// runFor runs a job for d on the fake clock of a synctest bubble.
func runFor(t *testing.T, d time.Duration, run func(context.Context)) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	run(ctx)
}

func mustEqual[T comparable](t *testing.T, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHousekeeperRemovesOnlyExpiredSandboxes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var removed []string
		var all []Sandbox
		for name, at := range map[string]time.Time{"running": {}, "recent": time.Now().Add(-23 * time.Hour), "old": time.Now().Add(-24 * time.Hour)} {
			// A directory cannot be trimmed. That failure, like the one below, must not end the pass.
			all = append(all, Sandbox{ExitedAt: at, LogPath: t.TempDir(), Remove: func(string) { removed = append(removed, name) }})
		}
		h := Housekeeper{Log: discard, Sandboxes: func() []Sandbox { return all }, ReserveRevisions: func() error { return unix.ENOSPC }}
		runFor(t, 1500*time.Millisecond, h.Run)
		mustEqual(t, removed, "old")
	})
}

func TestAutosaverWaitsBetweenPassesAndSurvivesFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var seconds []float64
		s := Sandbox{Stopped: func() bool { return false }, Autosave: func(ctx context.Context) error {
			seconds = append(seconds, time.Since(began).Seconds())
			return errors.Join(backoff.Sleep(ctx, 10*time.Second), unix.ENOSPC)
		}}
		a := Autosaver{Log: discard, Sandboxes: func() []Sandbox { return []Sandbox{s, s} }}
		runFor(t, time.Hour, a.Run) // disabled
		a.Interval = time.Minute
		runFor(t, 3*time.Minute, a.Run)
		mustEqual(t, seconds, 60, 70, 140, 150)
	})
}

func TestDiskMonitorPublishesBetweenSlowMeasurements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var seconds []float64
		m := &DiskMonitor{
			Dir: t.TempDir(),
			Measure: func() {
				seconds = append(seconds, time.Since(began).Seconds())
				<-time.After(45 * time.Millisecond)
			},
			Reserved: func() int64 { return int64(time.Since(began).Seconds())<<20 + 1 },
		}
		runFor(t, 8500*time.Millisecond, m.Run)
		mustEqual(t, seconds, 1, 6)
		if b, err := os.ReadFile(filepath.Join(m.Dir, "reserved")); err != nil || strings.TrimSpace(string(b)) != strconv.Itoa(8<<20) {
			t.Errorf("published %q: %v", b, err)
		}
	})
}

type fakePool struct {
	missing   int
	notBefore time.Time
}

func (p *fakePool) Shrink(time.Time)     {}
func (p *fakePool) NotBefore() time.Time { return p.notBefore }
func (p *fakePool) Next(now time.Time) (journal.Entry, bool) {
	return journal.Entry{}, p.missing > 0 && !now.Before(p.notBefore)
}

func TestRefillerWaitsForThePoolAndForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		pool, signal := &fakePool{missing: 3, notBefore: began.Add(50 * time.Millisecond)}, wake.New()
		time.AfterFunc(300*time.Millisecond, signal.Fire)
		var millis []int64
		runFor(t, time.Minute, Refiller{
			Pool: pool, Wake: signal,
			HasMemory: func() bool { return pool.missing > 1 || time.Since(began) > 200*time.Millisecond },
			Boot: func(context.Context, journal.Entry) {
				pool.missing--
				millis = append(millis, time.Since(began).Milliseconds())
			},
		}.Run)
		mustEqual(t, millis, 50, 50, 300)
	})
}

// fakeMaster fails heartbeats with errs in turn, then accepts them.
type fakeMaster struct {
	errs   []error
	events []string
}

func (m *fakeMaster) RegisterWithAnswer(context.Context, roleapi.HostRegisterRequest) (roleapi.HostRegisterAnswer, error) {
	m.events = append(m.events, "register")
	return roleapi.HostRegisterAnswer{}, nil
}

func (m *fakeMaster) Exchange(context.Context, host.ID, roleapi.HostStatusRequest) (response roleapi.HostStatusAnswer, err error) {
	m.events = append(m.events, "send")
	if len(m.errs) > 0 {
		err, m.errs = m.errs[0], m.errs[1:]
	}
	return response, err
}

func TestHeartbeatWithAPendingChange(t *testing.T) {
	for name, tc := range map[string]struct {
		err    error
		within time.Duration
		want   string
	}{
		"sends at once":        {nil, time.Microsecond, "register send apply send apply"},
		"backs off":            {unix.ECONNREFUSED, time.Microsecond, "register send"},
		"registers again":      {fault.HostUnknown, time.Minute, "register send register send apply send apply"},
		"reports a revocation": {fault.HostRevoked, time.Minute, "register send revoked send apply send apply"},
		"repeats":              {nil, 90 * time.Minute, "register send apply send apply send apply"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, signal, accepted := &fakeMaster{errs: []error{tc.err}}, wake.New(), make(chan struct{})
				signal.Fire()
				h := Heartbeat{
					Master: m, Interval: time.Hour, Log: discard, Wake: signal, Accepted: accepted,
					Registration: func() (roleapi.HostRegisterRequest, error) { return roleapi.HostRegisterRequest{}, nil },
					Registered:   func(context.Context, roleapi.HostMarkAnswer) {},
					Status:       func() (roleapi.HostStatusRequest, error) { return roleapi.HostStatusRequest{}, nil },
					Apply: func(context.Context, roleapi.HostStatusRequest, roleapi.HostStatusAnswer) {
						m.events = append(m.events, "apply")
					},
					Revoked: func() { m.events = append(m.events, "revoked") },
				}
				runFor(t, tc.within, h.Run)
				mustEqual(t, m.events, strings.Fields(tc.want)...)
				closed := false
				select {
				case <-accepted:
					closed = true
				default:
				}
				if closed != slices.Contains(m.events, "apply") {
					t.Errorf("Accepted is closed: %t", closed)
				}
			})
		})
	}
}
