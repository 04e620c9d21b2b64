// Package fleet caches the scheduler's view of the hosts, with the capacity that
// this master has reserved on them.
package fleet

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// viewAge bounds the age of a view, and so the delay until other masters' changes are seen.
	viewAge = 500 * time.Millisecond
	// maxViewAge is the bound while another caller is refreshing the view.
	maxViewAge = 2 * time.Second
)

// Cache contains the scheduler's view of the hosts and this master's reservations.
type Cache struct {
	list       ListFunc
	Ledger     *scheduler.Ledger
	staleAfter time.Duration
	age        time.Duration // at most viewAge; a view must not outlive its heartbeats
	OnRemove   func(host.ID) // called for hosts that were deregistered or have restarted; may be nil
	OnUsage    func()        // called when capacity may have become free; it must not block, and may be nil

	refreshing    chan struct{}             // held during a refresh
	invalidations atomic.Uint64             // counts invalidations
	upSince       atomic.Pointer[time.Time] // see Uptime
	// reported maps each host.ID that sent a heartbeat since the last refresh began to its
	// readiness. That refresh may have missed these heartbeats.
	reported sync.Map

	// mu is locked while the view and the ledger change together, and read-locked during decisions.
	// A placement therefore counts in exactly one of the two.
	mu              sync.RWMutex
	view            *scheduler.View
	refreshedAt     time.Time // when the last refresh ended, by this process's clock
	startedAt       time.Time // when it began
	included        uint64    // invalidations when it began
	missedHeartbeat bool      // it missed a heartbeat that changes a host's eligibility
}

// ListFunc returns all hosts and the database's time of the read.
type ListFunc func(context.Context) ([]host.Record, time.Time, error)

// FromStore returns a ListFunc that reads the hosts from the database.
func FromStore(db *store.Store, staleAfter time.Duration) ListFunc {
	return func(ctx context.Context) (hosts []host.Record, now time.Time, err error) {
		err = db.View(ctx, func(tx *store.Tx) (err error) {
			now = tx.Now
			if hosts, err = sandboxdb.ListHosts(ctx, tx); err != nil {
				return err
			}
			placements, err := templatedb.PlacementsSince(ctx, tx, tx.Now.Add(-2*staleAfter))
			hosts = withPlacements(hosts, placements, staleAfter)
			return err
		})
		return hosts, now, err
	}
}

// NewCache returns an empty Cache. A host that has missed its heartbeats for staleAfter (the heartbeat timeout) is
// treated as unhealthy; see host.HealthOf.
func NewCache(list ListFunc, staleAfter time.Duration) *Cache {
	f := &Cache{
		list: list, Ledger: scheduler.NewLedger(), staleAfter: staleAfter,
		age: min(viewAge, staleAfter/4), refreshing: make(chan struct{}, 1),
	}
	f.upSince.Store(new(time.Now()))
	return f
}

// Uptime returns the time since this master started or last failed to read the hosts. Before that, their
// heartbeats may have had nowhere to go.
func (f *Cache) Uptime() time.Duration { return time.Since(*f.upSince.Load()) }

// Invalidate makes the next View refresh.
func (f *Cache) Invalidate() { f.invalidations.Add(1) }

// cached returns the view and the database's time, if the view is younger than age and includes the
// given number of invalidations.
func (f *Cache) cached(age time.Duration, wanted uint64) (*scheduler.View, time.Time, bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	// A view that missed a heartbeat serves only callers that came before its refresh began.
	if f.view == nil || f.included < wanted || f.included == wanted && f.missedHeartbeat || time.Since(f.refreshedAt) >= age {
		return nil, time.Time{}, false
	}
	return f.view, f.clock(), true
}

// clock estimates the database's time from the last refresh. The caller holds mu.
func (f *Cache) clock() time.Time { return f.view.BuiltAt().Add(time.Since(f.refreshedAt)) }

// View returns a recent view and the database's time. One caller refreshes it, while the others use
// the previous one.
func (f *Cache) View(ctx context.Context) (*scheduler.View, time.Time, error) {
	wanted := f.invalidations.Load() // Later invalidations need not make each waiter refresh.
	if v, now, ok := f.cached(f.age, wanted); ok {
		return v, now, nil
	}
	select {
	case f.refreshing <- struct{}{}:
	default:
		if v, now, ok := f.cached(maxViewAge, wanted); ok {
			return v, now, nil
		}
		select {
		case f.refreshing <- struct{}{}:
		case <-ctx.Done():
			return nil, time.Time{}, ctx.Err()
		}
	}
	defer func() { <-f.refreshing }()
	if v, now, ok := f.cached(f.age, wanted); ok {
		return v, now, nil // Another caller has just refreshed it.
	}
	return f.refresh(ctx)
}

// Decide calls try with a view loaded and returns its error. It retries once on a fresh view if the
// rejection came from an outdated one, or if hosts lacked the artifact in a view older than the
// request, whose caller may already know that the template is ready.
func (f *Cache) Decide(ctx context.Context, try func() (scheduler.Decision, error)) error {
	start := time.Now()
	if _, _, err := f.View(ctx); err != nil {
		return err
	}
	// Check before try; afterward the view may be a newer one.
	fresh, sinceRequest := f.fresh(), f.readSince(start)
	d, err := try()
	if err == nil || fresh && (sinceRequest || !missesArtifact(d)) {
		return err
	}
	f.Invalidate()
	if _, _, err := f.View(ctx); err != nil {
		return err
	}
	_, err = try()
	return err
}

// missesArtifact reports whether hosts were dropped for lack of the artifact.
func missesArtifact(d scheduler.Decision) bool {
	return slices.ContainsFunc(d.DropCounts, func(o scheduler.Count) bool { return o.Plugin == "template_locality" })
}

func (f *Cache) fresh() bool {
	_, _, ok := f.cached(f.age, f.invalidations.Load())
	return ok
}

// readSince reports whether the view includes all writes before t.
func (f *Cache) readSince(t time.Time) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.startedAt.After(t)
}

func (f *Cache) refresh(ctx context.Context) (*scheduler.View, time.Time, error) {
	wanted, from := f.invalidations.Load(), time.Now()
	f.reported.Clear()
	hosts, now, err := f.list(ctx)
	if err != nil {
		f.upSince.Store(new(time.Now()))
		return nil, time.Time{}, err
	}
	view, gone := f.apply(hosts, now, wanted, from)
	if f.OnRemove != nil {
		for _, id := range gone {
			f.OnRemove(id)
		}
	}
	return view, now, nil
}

// apply updates the view to hosts and returns the IDs that left it or have registered again.
func (f *Cache) apply(hosts []host.Record, now time.Time, wanted uint64, from time.Time) (*scheduler.View, []host.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var gone []host.ID
	if f.view == nil {
		f.view = scheduler.NewView(hosts, now)
	} else {
		var reset []host.ID
		gone, reset = f.compare(hosts)
		restarted := f.restarted(hosts)
		if out := append(reset, gone...); len(out) > 0 {
			f.view = f.view.With(now, nil, out...)
		}
		gone = append(gone, restarted...)
		f.view = f.view.With(now, hosts)
	}
	f.refreshedAt = time.Now()
	f.startedAt = from
	f.included = wanted
	f.missedHeartbeat = false
	f.Ledger.Observe(f.view)
	for id, ready := range f.reported.Range {
		if f.isOutdated(id.(host.ID), ready.(bool)) { // ObserveHeartbeat stores these types
			f.missedHeartbeat = true
			f.Invalidate()
			break
		}
	}
	return f.view, gone
}

// compare returns the hosts of the view that are not in the list, and those whose usage revision
// was reset: they registered again with a lower one, or have reported a lower one for a long time.
func (f *Cache) compare(hosts []host.Record) (gone, reset []host.ID) {
	in := make(map[host.ID]bool, len(hosts))
	for i := range hosts {
		h := &hosts[i]
		in[h.ID] = true
		old, ok := f.view.Host(h.ID)
		if ok && h.Usage.Revision < old.Usage.Revision &&
			(h.RegisteredAt.After(old.RegisteredAt) || h.HeartbeatAt.Sub(old.HeartbeatAt) > f.staleAfter/2) {
			reset = append(reset, h.ID)
		}
	}
	for _, id := range f.view.IDs() {
		if !in[id] {
			gone = append(gone, id)
		}
	}
	return gone, reset
}

// restarted returns the hosts that have registered again since the view was read.
func (f *Cache) restarted(hosts []host.Record) (ids []host.ID) {
	for i := range hosts {
		if old, ok := f.view.Host(hosts[i].ID); ok && hosts[i].RegisteredAt.After(old.RegisteredAt) {
			ids = append(ids, old.ID)
		}
	}
	return ids
}

// withPlacements adds recently recorded placements to the artifacts that hosts report. The report
// is authoritative, but it lags behind the placement's row.
func withPlacements(hosts []host.Record, placements []template.Placement, window time.Duration) []host.Record {
	at := make(map[host.ID]int, len(hosts))
	for i := range hosts {
		at[hosts[i].ID] = i
	}
	for _, p := range placements {
		if i, ok := at[p.HostID]; ok && p.CreatedAt.After(hosts[i].HeartbeatAt.Add(-window)) {
			if !slices.Contains(hosts[i].Artifacts, string(p.ArtifactID)) {
				hosts[i].Artifacts = append(hosts[i].Artifacts, string(p.ArtifactID))
			}
		}
	}
	return hosts
}

// ObserveHeartbeat invalidates the view if a heartbeat changes which hosts are eligible.
func (f *Cache) ObserveHeartbeat(id host.ID, s host.Status) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	f.reported.Store(id, s.Ready)
	if f.view != nil && f.isOutdated(id, s.Ready) {
		f.Invalidate()
	}
}

// isOutdated reports whether the view disagrees with a host's readiness, or would consider the host
// stale before the next refresh. The caller holds mu.
func (f *Cache) isOutdated(id host.ID, ready bool) bool {
	known, ok := f.view.Host(id)
	return !ok || known.Ready != ready || f.view.BuiltAt().Add(f.age).Sub(known.HeartbeatAt) > f.staleAfter
}

// WithView runs do with the view locked against changes. do must not block.
func (f *Cache) WithView(do func(v *scheduler.View, now time.Time)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	do(f.view, f.clock())
}

// WithViewAlone is WithView, and also keeps out other decisions.
func (f *Cache) WithViewAlone(do func(v *scheduler.View, now time.Time)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(f.view, f.clock())
}

// HasInstanceType reports whether a known host is of an instance type.
func (f *Cache) HasInstanceType(kind string) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.view != nil && f.view.Serves(kind)
}

// Confirm records that a host has had a sandbox since the given time. If the host's usage report
// can be applied now, it replaces the reservation; otherwise the reservation stays until a
// heartbeat includes the sandbox.
func (f *Cache) Confirm(id sandbox.ID, h host.ID, since time.Time, t *hostpb.HostTruth) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.applyUsage(h, t) {
		f.Ledger.Release(id)
	} else {
		f.Ledger.ConfirmAt(id, since, t.GetRevision())
	}
}

// ObserveUsage applies a host's usage report, which may be nil.
func (f *Cache) ObserveUsage(h host.ID, t *hostpb.HostTruth) {
	if t != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.applyUsage(h, t)
	}
}

// applyUsage puts a usage report into the view, and reports whether the view now has it or a later
// one. Reports without revisions cannot be ordered.
func (f *Cache) applyUsage(id host.ID, t *hostpb.HostTruth) bool {
	if f.OnUsage != nil {
		defer f.OnUsage()
	}
	if f.view == nil || t.GetRevision() == 0 {
		return false
	}
	h, ok := f.view.Host(id)
	if !ok || h.Usage.Revision == 0 {
		return false
	}
	if h.Usage.Revision >= t.GetRevision() {
		return true
	}
	h.Usage.Revision = t.GetRevision()
	h.Usage.Creating = int64(t.GetCreating())
	h.Allocated = resourcesFromProto(t.GetAllocated())
	h.Sandboxes = int(t.GetSandboxes())
	s := t.GetSleepers()
	h.Sleepers = host.Sleepers{
		WakeRoom: s.GetWakeRoom(), Bytes: s.GetBytes(), Excess: s.GetExcess(), Margin: s.GetMargin(), Vacant: s.GetVacant(),
		Stay: h.Sleepers.Stay,
	}
	if t.GetAllocatable() != nil {
		h.Allocatable = resourcesFromProto(t.GetAllocatable())
	}
	f.view = f.view.With(f.view.BuiltAt(), []host.Record{h})
	return true
}

func resourcesFromProto(r *hostpb.Resources) host.Resources {
	return host.Resources{
		MilliCPU: r.GetMilliCpu(), MemBytes: r.GetMemBytes(), DiskBytes: r.GetDiskBytes(), Slots: r.GetSlots(), GPUs: r.GetGpus(),
	}
}

// Now estimates the database's time. ok is false before the first refresh.
func (f *Cache) Now() (now time.Time, ok bool) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.view == nil {
		return now, false
	}
	return f.clock(), true
}

// Len returns the number of hosts at the last refresh.
func (f *Cache) Len() int {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.view == nil {
		return 0
	}
	return f.view.Len()
}
