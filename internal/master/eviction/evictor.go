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
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

const (
	// restIntervals is the delay after a failure, in units of the copies' Interval.
	restIntervals = 2
	// skipIntervals is how long a sandbox is passed over after its own eviction has failed, in the same units.
	skipIntervals = 12

	// An operation waits for patience while no sandbox can be evicted, because one may be about to finish its pause or
	// its snapshot. The Evictor looks for one every retryDelay.
	patience   = time.Second
	retryDelay = 200 * time.Millisecond
)

// Config contains the dependencies and settings of an Evictor.
type Config struct {
	DB         *masterdb.DB
	Log        *slog.Logger
	Tasks      *background.Group
	Fleet      *fleet.Cache
	Homes      *homes.Finder
	Hosts      *hostconn.Pool
	Routing    *routing.Publisher
	Images     *templates.Verifier
	Copies     *copies.Service
	Holders    *holders.Service
	Deletion   deletion.Guard
	PausedDisk host.PausedDisk
	Metrics    prometheus.Registerer
	Uploads    bool   // It may upload a sandbox that is not durable yet.
	StoreDir   string // the directory of durable copies; empty on S3
}

// Evictor takes paused sandboxes from hosts that lack disk space, and leaves them in the object store.
type Evictor struct {
	Config
	results *prometheus.CounterVec

	mu        sync.Mutex
	hosts     map[host.ID]*evictions
	storeDisk string
	diskAt    time.Time // when the last read of storeDisk began

	verified verifiedImages
}

// evictions is the Evictor's work on one host. At most one round runs at a time.
type evictions struct {
	skip map[sandbox.ID]time.Time // until when; only the running round uses it

	// Evictor.mu guards these.
	running bool
	trimAt  time.Time // when the next round for the host's excess may begin
	rest    rest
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
		ev.hosts[id] = &evictions{skip: map[sandbox.ID]time.Time{}}
	}
	return ev.hosts[id]
}

// aim is what a round evicts for.
type aim int

const (
	forExcess aim = iota // The host is beyond its mark, and nothing waits.
	forClaims            // Operations wait on the host, which says when they have enough.
)

// EvictExcess starts the evictions that a host's heartbeat asks for, in the background.
func (ev *Evictor) EvictExcess(id host.ID, heartbeat roleapi.HostStatusRequest) {
	if heartbeat.DiskWanted > 0 {
		ev.start(id, forClaims)
	} else {
		ev.start(id, forExcess)
	}
}

// start begins a round unless one is running. The round does not
// run as the caller, whose tenant sees only its own sandboxes.
func (ev *Evictor) start(id host.ID, a aim) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	h := ev.ofLocked(id)
	if h.running || a == forExcess && time.Now().Before(h.trimAt) {
		return
	}
	h.running = true
	ev.Tasks.Go(ev.Tasks.Context(), func(ctx context.Context) {
		next := ev.round(audit.AsComponent(ctx, "evictor"), id, h, a)
		ev.mu.Lock()
		defer ev.mu.Unlock()
		h.rest = next
		h.trimAt = time.Now().Add(ev.Copies.Interval)
		h.running = false
	})
}

// round evicts from a host when it is its turn among the rounds of all masters. If it cannot reach its aim, it returns
// the rest that follows.
func (ev *Evictor) round(ctx context.Context, id host.ID, h *evictions, a aim) rest {
	ev.Fleet.Invalidate() // The view must include the heartbeat that has started the round.
	err := ev.Copies.WithLock(ctx, "paddock_evict_"+string(id), func(ctx context.Context) error {
		for progressAt := time.Now(); ; {
			evicted, err := ev.evictInOrder(ctx, id, h, a)
			if evicted > 0 {
				progressAt = time.Now()
			}
			if !errors.Is(err, errNoneLeft) || a == forExcess || time.Since(progressAt) > patience {
				return err
			}
			if err := backoff.Sleep(ctx, retryDelay); err != nil {
				return err
			}
		}
	})
	soon := time.Now().Add(ev.Copies.Interval)
	switch {
	case err == nil, ctx.Err() != nil, errors.Is(err, errNoneLeft) && a == forExcess:
		return rest{}
	case errors.Is(err, errNoneLeft):
		f, _ := ev.record(ctx, id) // Without a record, the rest ends at once.
		return rest{why: stayNoneLeft, until: soon, whileBytes: new(f.Sleepers.Bytes)}
	case errors.Is(err, errDraining):
		return rest{why: stayDraining, until: soon}
	case errors.Is(err, errNotAllowed):
		return rest{why: stayNotAllowed, until: soon}
	}
	ev.Log.WarnContext(ctx, "failed to evict paused sandboxes from a host; will retry",
		slog.String("host_id", string(id)), slog.String("error", err.Error()))
	return rest{why: stayFailed + fault.Of(err).Name, until: time.Now().Add(restIntervals * ev.Copies.Interval)}
}

func (ev *Evictor) record(ctx context.Context, id host.ID) (host.Record, error) {
	view, _, err := ev.Fleet.View(ctx)
	if err != nil {
		return host.Record{}, err
	}
	f, _ := view.Host(id) // A host that was removed has no paused sandboxes.
	return f, nil
}

// wanted returns the latest report of a host, and whether a round needs another eviction.
func (ev *Evictor) wanted(ctx context.Context, id host.ID, a aim) (_ host.Record, more bool, _ error) {
	f, err := ev.record(ctx, id)
	switch {
	case err != nil || f.ID == "":
		return f, false, err
	case f.Settings.Drain.Move:
		return f, false, errDraining
	case a == forExcess:
		return f, f.Sleepers.Excess > 0, nil
	}
	// Only the host knows whether another master or a delete has freed enough, or the operation has left.
	answer, err := hostconn.Call(ctx, ev.Hosts, f, hostpb.HostServiceClient.GetUsage, &hostpb.GetUsageRequest{})
	ev.Fleet.ObserveUsage(id, answer.GetTruth())
	return f, answer.GetTruth().GetDiskWanted() > 0, err
}

// evictInOrder evicts the sandboxes that have slept longest, until the round has reached its aim. It returns
// errNoneLeft if all the others must stay.
func (ev *Evictor) evictInOrder(ctx context.Context, id host.ID, h *evictions, a aim) (evicted int, _ error) {
	f, more, err := ev.wanted(ctx, id, a)
	if !more {
		return 0, err
	}
	if err := ev.checkAllowed(ctx, f); err != nil {
		return 0, err
	}
	var settled time.Duration
	if a == forExcess { // A sandbox that has just paused is likely to wake soon, and nothing waits for its space.
		settled = ev.Copies.Interval
	}
	sleepers, err := store.Read(ctx, ev.DB, func(tx *store.Tx) ([]sandbox.ID, error) {
		return durabledb.Sleepers(ctx, tx, id, tx.Now.Add(-settled))
	})
	if err != nil {
		return 0, err
	}
	maps.DeleteFunc(h.skip, func(_ sandbox.ID, until time.Time) bool { return time.Now().After(until) })
	in := ev.Copies.Inspect(true)
	for _, sleeper := range sleepers {
		if _, skipped := h.skip[sleeper]; skipped || ev.Fleet.Ledger.Has(sleeper) { // One with a reservation is about to resume.
			continue
		}
		switch err := ev.evict(ctx, in, f, sleeper); {
		case err == nil:
			evicted++
			ev.results.WithLabelValues("success").Inc()
		case errors.Is(err, errStays):
			continue
		case errors.Is(err, errCannotLeave), errors.Is(err, fault.QuotaExceeded):
			// The status of the sandbox's copy already shows a lack of quota.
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
			ev.Log.WarnContext(ctx, "failed to evict a paused sandbox; it stays on its host",
				slog.String("sandbox_id", string(sleeper)), slog.String("error", err.Error()))
		}
		if f, more, err = ev.wanted(ctx, id, a); !more {
			return evicted, err
		}
	}
	return evicted, errNoneLeft
}

// wasOvertaken reports whether err only says that a sandbox was resumed, moved or deleted.
func wasOvertaken(err error) bool {
	for _, code := range []*fault.Code{
		fault.StateConflict, fault.VersionConflict,
		fault.StaleGeneration, fault.SandboxNotReady, fault.SandboxNotFound,
	} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}
