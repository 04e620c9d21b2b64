// Package eviction frees the disks of hosts by leaving paused sandboxes only in the object store. A sandbox leaves
// its host only after its whole copy has been read back, and only if a host could take it again.
package eviction

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/homes"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

const (
	// evictionsPerTurn is how many sandboxes leave a host for its excess before a request that lacks room gets a turn.
	evictionsPerTurn = 16
	// restIntervals is the delay after a failure, in units of Config.Interval.
	restIntervals = 2
	// skipIntervals is the same for a sandbox whose own failure it was.
	skipIntervals = 12
)

// Config holds the dependencies and settings of an Evictor.
type Config struct {
	DB         *masterdb.DB
	Log        *slog.Logger
	Tasks      *background.Group
	Fleet      *fleet.Cache
	Homes      *homes.Finder
	Routing    *routing.Publisher
	Images     *templates.Verifier
	Copies     *copies.Service
	Holders    *holders.Service
	Deletion   deletion.Guard
	PausedDisk *masterdb.PausedDisk
	Metrics    prometheus.Registerer
	Uploads    bool   // it may upload a sandbox that is not durable yet
	StoreDir   string // of durable copies; empty on S3
}

// Evictor takes paused sandboxes from hosts that lack disk space, and leaves them in the object store.
type Evictor struct {
	Config
	results *prometheus.CounterVec

	mu        sync.Mutex
	hosts     map[host.ID]*evictions
	storeDisk string
	diskAt    time.Time // when storeDisk was read

	verified verifiedImages
}

// evictions is the Evictor's work on one host.
type evictions struct {
	turn chan struct{}            // held during a round
	skip map[sandbox.ID]time.Time // until when; guarded by turn

	// Evictor.mu guards these.
	trimming  bool
	restUntil time.Time // of all rounds
	trimAt    time.Time // of the next one for the host's excess
}

// New returns an Evictor and registers its metric.
func New(c Config) *Evictor {
	ev := &Evictor{Config: c, hosts: map[host.ID]*evictions{}, results: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "paddock_sandbox_evictions_total", Help: "Attempts to evict a paused sandbox to the object store: success or failed.",
	}, []string{"result"})}
	for _, result := range []string{"success", "failed"} {
		ev.results.WithLabelValues(result)
	}
	c.Metrics.MustRegister(ev.results)
	return ev
}

func (ev *Evictor) ofLocked(id host.ID) *evictions {
	if ev.hosts[id] == nil {
		ev.hosts[id] = &evictions{turn: make(chan struct{}, 1), skip: map[sandbox.ID]time.Time{}}
	}
	return ev.hosts[id]
}

// MayHelp reports whether evictions could free space on a host. It does no I/O.
func (ev *Evictor) MayHelp(f *host.Record) bool {
	if f.Sleepers.Bytes == 0 || f.Settings.Drain.Move {
		return false
	}
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if h := ev.hosts[f.ID]; h != nil && time.Now().Before(h.restUntil) {
		return false
	}
	return ev.StoreDir == "" || ev.storeDisk != f.Disk || time.Since(ev.diskAt) > skipIntervals*ev.Copies.Interval
}

func (ev *Evictor) readStoreDisk() string {
	id, _ := diskspace.ID(ev.StoreDir) // if it is unknown, nothing is evicted
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.storeDisk, ev.diskAt = id, time.Now()
	return id
}

// EvictExcess evicts from a host, in the background, for as long as it reports an excess.
func (ev *Evictor) EvictExcess(id host.ID) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	h := ev.ofLocked(id)
	if h.trimming || time.Now().Before(h.trimAt) {
		return
	}
	h.trimming = true
	ev.Tasks.Go(ev.Tasks.Context(), func(ctx context.Context) {
		ev.Fleet.Invalidate() // for the heartbeat
		for evicted := evictionsPerTurn; evicted == evictionsPerTurn; {
			evicted = ev.round(ctx, id, request{settled: ev.Copies.Interval, enough: func(f *host.Record, evicted int) bool {
				return f.Sleepers.Excess == 0 || evicted == evictionsPerTurn
			}})
		}
		ev.mu.Lock()
		defer ev.mu.Unlock()
		h.trimming, h.trimAt = false, time.Now().Add(ev.Copies.Interval)
	})
}

// Evict evicts the longest asleep from a host, other than keep, until enough returns true or no more can go. Work that
// has begun continues if ctx ends.
func (ev *Evictor) Evict(ctx context.Context, id host.ID, keep sandbox.ID, enough func(context.Context) bool) {
	done := make(chan struct{})
	ev.Tasks.Go(ev.Tasks.Context(), func(work context.Context) { // not as the caller, whose tenant sees only its own
		defer close(done)
		ev.round(work, id, request{keep: keep, abandoned: ctx.Done(), enough: func(*host.Record, int) bool { return enough(work) }})
	})
	select {
	case <-done:
	case <-ctx.Done():
	case <-ev.Tasks.Context().Done():
	}
}

// request is the aim of one round.
type request struct {
	enough    func(f *host.Record, evicted int) bool
	keep      sandbox.ID
	settled   time.Duration   // for how long a sandbox must have been unchanged
	abandoned <-chan struct{} // ends the wait for the round's turn
}

// round runs when it is its turn among the rounds of all masters, and returns how many sandboxes it has evicted.
func (ev *Evictor) round(ctx context.Context, id host.ID, r request) (evicted int) {
	ev.mu.Lock()
	h := ev.ofLocked(id)
	ev.mu.Unlock()
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-r.abandoned:
		return 0
	case <-ctx.Done():
		return 0
	}
	if _, wanted := ev.wanted(ctx, id, r, 0); !wanted {
		return 0
	}
	began := time.Now()
	err := ev.Copies.WithLock(audit.AsComponent(ctx, "evictor"), "paddock_evict_"+string(id), func(ctx context.Context) (err error) {
		evicted, err = ev.evictInOrder(ctx, id, h, r)
		return err
	})
	rest := restIntervals * ev.Copies.Interval
	switch {
	case ctx.Err() != nil, errors.Is(err, errNotAllowed), err == nil && evicted > 0:
		return evicted
	case err == nil: // a host's sandboxes may all have to stay, and each request would read them again
		rest = min(rest, 4*time.Since(began))
	default:
		ev.Log.WarnContext(ctx, "failed to evict paused sandboxes from a host; will retry", slog.String("host_id", string(id)), slog.String("error", err.Error()))
	}
	ev.mu.Lock()
	defer ev.mu.Unlock()
	h.restUntil = time.Now().Add(rest)
	return evicted
}

// wanted returns the latest report of a host, and whether r needs another eviction from it.
func (ev *Evictor) wanted(ctx context.Context, id host.ID, r request, evicted int) (host.Record, bool) {
	view, _, err := ev.Fleet.View(ctx)
	if err != nil {
		return host.Record{}, false
	}
	f, ok := view.Host(id)
	return f, ok && ev.MayHelp(&f) && !r.enough(&f, evicted)
}

func (ev *Evictor) evictInOrder(ctx context.Context, id host.ID, h *evictions, r request) (evicted int, _ error) {
	f, wanted := ev.wanted(ctx, id, r, 0)
	if !wanted {
		return 0, nil
	}
	if err := ev.checkAllowed(ctx, f); err != nil {
		return 0, err
	}
	sleepers, err := store.Read(ctx, ev.DB, func(tx *store.Tx) ([]sandbox.ID, error) {
		return durabledb.Sleepers(ctx, tx, id, tx.Now.Add(-r.settled))
	})
	maps.DeleteFunc(h.skip, func(_ sandbox.ID, until time.Time) bool { return time.Now().After(until) })
	in := ev.Copies.Inspect(true)
	for _, sleeper := range sleepers {
		if _, skipped := h.skip[sleeper]; skipped || sleeper == r.keep || ev.Fleet.Ledger.Has(sleeper) { // it is about to resume
			continue
		}
		switch err := ev.evict(ctx, in, f, sleeper); {
		case err == nil:
			evicted++
			ev.results.WithLabelValues("success").Inc()
		case errors.Is(err, errStays):
			continue
		case errors.Is(err, errCannotLeave), errors.Is(err, fault.QuotaExceeded): // the status of its copy shows the latter
			h.skip[sleeper] = time.Now().Add(skipIntervals * ev.Copies.Interval)
			continue
		case errors.Is(err, errNotAllowed), ctx.Err() != nil:
			return evicted, err
		case wasOvertaken(err):
		case errors.Is(err, fault.StoreUnavailable), errors.Is(err, fault.HostUnreachable), errors.Is(err, fault.PeerUnavailable):
			ev.results.WithLabelValues("failed").Inc()
			return evicted, err
		default:
			ev.results.WithLabelValues("failed").Inc()
			h.skip[sleeper] = time.Now().Add(skipIntervals * ev.Copies.Interval)
			ev.Log.WarnContext(ctx, "failed to evict a paused sandbox; it stays on its host", slog.String("sandbox_id", string(sleeper)), slog.String("error", err.Error()))
		}
		if f, wanted = ev.wanted(ctx, id, r, evicted); !wanted {
			break
		}
	}
	return evicted, err
}

// wasOvertaken reports whether err only says that a sandbox was resumed, moved or deleted.
func wasOvertaken(err error) bool {
	for _, code := range []*fault.Code{fault.StateConflict, fault.VersionConflict, fault.StaleGeneration, fault.SandboxNotReady, fault.SandboxNotFound} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}
