// Package fleet caches the scheduler's view of the hosts, with the capacity that
// this master has reserved on them.
package fleet

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

const (
	// viewAge is how old a view may be: other masters' changes are seen within it.
	viewAge = 500 * time.Millisecond
	// viewMost is how old it may be while somebody else reads a newer one: many
	// that wait for one reader gain little by it.
	viewMost = 2 * time.Second
)

// Cache is what the scheduler looks at.
type Cache struct {
	list       ListFunc
	Ledger     *scheduler.Ledger
	staleAfter time.Duration
	age        time.Duration // viewAge, or less: a view must not outlast the heartbeats in it
	OnRemove   func(host.ID) // told of hosts that are out of the books; may be nil

	reading chan struct{} // held by the one who reads
	asked   atomic.Uint64 // counts what a view must be read anew for
	// said tells, by host.ID, whether those that reported since the last reading
	// began are ready: that reading may have come too early for their reports.
	said sync.Map

	// seen is held while the view and what the ledger takes for unseen change
	// together, and shared by those who choose: what a choice counts on is
	// either in the one or in the other, and never in both or none.
	seen  sync.RWMutex
	view  *scheduler.View
	read  time.Time // when the view was read, by this process's clock
	from  time.Time // when that began
	got   uint64    // asked, when that began
	early bool      // it came too early for a report that is news
}

// ListFunc returns all hosts, and the database's time at which they were so.
type ListFunc func(context.Context) ([]host.Facts, time.Time, error)

// FromStore returns a ListFunc that reads the hosts from the database.
func FromStore(db *store.Store, staleAfter time.Duration) ListFunc {
	return func(ctx context.Context) (hosts []host.Facts, now time.Time, err error) {
		err = db.View(ctx, func(tx *store.Tx) (err error) {
			now = tx.Now
			if hosts, err = sandboxdb.ListHosts(ctx, tx); err != nil {
				return err
			}
			noted, err := templatedb.PlacementsSince(ctx, tx, tx.Now.Add(-2*staleAfter))
			hosts = withNoted(hosts, noted, staleAfter)
			return err
		})
		return hosts, now, err
	}
}

// NewCache returns an empty Cache. A host is stale after staleAfter without a
// heartbeat.
func NewCache(list ListFunc, staleAfter time.Duration) *Cache {
	return &Cache{list: list, Ledger: scheduler.NewLedger(), staleAfter: staleAfter, age: min(viewAge, staleAfter/4), reading: make(chan struct{}, 1)}
}

// Invalidate makes the next look read anew.
func (f *Cache) Invalidate() { f.asked.Add(1) }

// within returns the view if it is younger than age and shows the first asked
// changes, and the database's time that belongs to it.
func (f *Cache) within(age time.Duration, asked uint64) (*scheduler.View, time.Time, bool) {
	f.seen.RLock()
	defer f.seen.RUnlock()
	// A view that came too early serves only those who asked before it was begun.
	if f.view == nil || f.got < asked || f.got == asked && f.early || time.Since(f.read) >= age {
		return nil, time.Time{}, false
	}
	return f.view, f.clock(), true
}

// clock is the database's time, as far as the last look tells. Whoever calls it
// holds seen.
func (f *Cache) clock() time.Time { return f.view.BuiltAt().Add(time.Since(f.read)) }

// View returns a view that is fresh enough, and the database's time that belongs
// to it. One caller reads; those who come meanwhile use the last one.
func (f *Cache) View(ctx context.Context) (*scheduler.View, time.Time, error) {
	asked := f.asked.Load() // what changes later is no reason for each who waits to read again
	if v, now, ok := f.within(f.age, asked); ok {
		return v, now, nil
	}
	select {
	case f.reading <- struct{}{}:
	default:
		if v, now, ok := f.within(viewMost, asked); ok {
			return v, now, nil
		}
		select {
		case f.reading <- struct{}{}:
		case <-ctx.Done():
			return nil, time.Time{}, ctx.Err()
		}
	}
	defer func() { <-f.reading }()
	if v, now, ok := f.within(f.age, asked); ok {
		return v, now, nil // whoever read before us
	}
	return f.refresh(ctx)
}

// Decide calls try once there is a view, and returns its refusal or why no view could
// be read. A refusal by a view that is not the newest is no answer yet; nor is one
// for want of an artifact by a view that is older than the request, which may know
// that a template is ready. Then try is called again, on a new view.
func (f *Cache) Decide(ctx context.Context, try func() (scheduler.Decision, error)) error {
	began := time.Now()
	if _, _, err := f.View(ctx); err != nil {
		return err
	}
	// Asked before the try: afterwards the answer may be about a newer view.
	fresh, sinceRequest := f.fresh(), f.readSince(began)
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

// missesArtifact reports whether hosts were left out for lack of the artifact.
func missesArtifact(d scheduler.Decision) bool {
	return slices.ContainsFunc(d.Out, func(o scheduler.Count) bool { return o.Plugin == "template_locality" })
}

// fresh reports whether nobody need read anew.
func (f *Cache) fresh() bool {
	_, _, ok := f.within(f.age, f.asked.Load())
	return ok
}

// readSince reports whether the view shows all that was written before t.
func (f *Cache) readSince(t time.Time) bool {
	f.seen.RLock()
	defer f.seen.RUnlock()
	return f.from.After(t)
}

func (f *Cache) refresh(ctx context.Context) (*scheduler.View, time.Time, error) {
	asked, from := f.asked.Load(), time.Now()
	f.said.Clear()
	hosts, now, err := f.list(ctx)
	if err != nil {
		return nil, time.Time{}, err
	}
	view, gone := f.become(hosts, now, asked, from)
	if f.OnRemove != nil {
		for _, id := range gone {
			f.OnRemove(id)
		}
	}
	return view, now, nil
}

// become makes the view that of these hosts, and returns who is not among them
// any more.
func (f *Cache) become(hosts []host.Facts, now time.Time, asked uint64, from time.Time) (*scheduler.View, []host.ID) {
	f.seen.Lock()
	defer f.seen.Unlock()
	var gone []host.ID
	if f.view == nil {
		f.view = scheduler.NewView(hosts, now)
	} else {
		var anew []host.ID
		gone, anew = f.compare(hosts)
		if out := append(anew, gone...); len(out) > 0 {
			f.view = f.view.With(now, nil, out...)
		}
		f.view = f.view.With(now, hosts)
	}
	f.read, f.from, f.got, f.early = time.Now(), from, asked, false
	f.Ledger.Observe(f.view)
	for id, ready := range f.said.Range {
		if f.isNews(id.(host.ID), ready.(bool)) { //nolint:forcetypeassert // see heard
			f.early = true
			f.Invalidate()
			break
		}
	}
	return f.view, gone
}

// compare returns which hosts of the view are not in the list, and which count
// anew what they admit: they have registered again with less than they were
// known to have, or have gone on for long to report less.
func (f *Cache) compare(hosts []host.Facts) (gone, anew []host.ID) {
	in := make(map[host.ID]bool, len(hosts))
	for i := range hosts {
		h := &hosts[i]
		in[h.ID] = true
		if old, ok := f.view.Host(h.ID); ok && h.Usage.Revision < old.Usage.Revision && (h.RegisteredAt.After(old.RegisteredAt) || h.HeardAt.Sub(old.HeardAt) > f.staleAfter/2) {
			anew = append(anew, h.ID)
		}
	}
	for _, id := range f.view.IDs() {
		if !in[id] {
			gone = append(gone, id)
		}
	}
	return gone, anew
}

// withNoted adds to what hosts report what was noted of them lately: a host's
// own word counts, but the report that shows an artifact comes after the row,
// and one that was on its way meanwhile does not show it.
func withNoted(hosts []host.Facts, noted []template.Placement, lately time.Duration) []host.Facts {
	at := make(map[host.ID]int, len(hosts))
	for i := range hosts {
		at[hosts[i].ID] = i
	}
	for _, p := range noted {
		if i, ok := at[p.HostID]; ok && p.CreatedAt.After(hosts[i].HeardAt.Add(-lately)) {
			if !slices.Contains(hosts[i].Artifacts, string(p.ArtifactID)) {
				hosts[i].Artifacts = append(hosts[i].Artifacts, string(p.ArtifactID))
			}
		}
	}
	return hosts
}

// ObserveHeartbeat makes the next look read anew if a report changes who may be chosen.
func (f *Cache) ObserveHeartbeat(id host.ID, s host.Status) {
	f.seen.RLock()
	defer f.seen.RUnlock()
	f.said.Store(id, s.Ready)
	if f.view != nil && f.isNews(id, s.Ready) {
		f.Invalidate()
	}
}

// isNews reports whether the view shows a host otherwise than it has just
// reported, or would take it for silent before the view is old. Whoever calls it
// holds seen.
func (f *Cache) isNews(id host.ID, ready bool) bool {
	known, ok := f.view.Host(id)
	return !ok || known.Ready != ready || f.view.BuiltAt().Add(f.age).Sub(known.HeardAt) > f.staleAfter
}

// WithView runs do, which takes no time, on a view that stays as it is.
func (f *Cache) WithView(do func(v *scheduler.View, now time.Time)) {
	f.seen.RLock()
	defer f.seen.RUnlock()
	do(f.view, f.clock())
}

// HasInstanceType reports whether a known host is of an instance type.
func (f *Cache) HasInstanceType(kind string) bool {
	f.seen.RLock()
	defer f.seen.RUnlock()
	return f.view != nil && f.view.Serves(kind)
}

// Confirm notes that a host has a sandbox, since the given time, and what it holds
// with it. A truth that can be seen at once takes the place of the charge; else
// the charge stays until a report shows it.
func (f *Cache) Confirm(id sandbox.ID, h host.ID, since time.Time, t *hostpb.HostTruth) {
	f.seen.Lock()
	defer f.seen.Unlock()
	if f.learn(h, t) {
		f.Ledger.Release(id)
	} else {
		f.Ledger.ConfirmAt(id, since, t.GetRevision())
	}
}

// ObserveUsage notes what a host said that it holds, nil for nothing.
func (f *Cache) ObserveUsage(h host.ID, t *hostpb.HostTruth) {
	if t != nil {
		f.seen.Lock()
		defer f.seen.Unlock()
		f.learn(h, t)
	}
}

// learn puts a host's truth into the view, and reports whether the view shows
// it, or a later one. Only a host whose reports count too can be compared.
func (f *Cache) learn(id host.ID, t *hostpb.HostTruth) bool {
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
	h.Usage.Revision, h.Usage.Creating = t.GetRevision(), int64(t.GetCreating())
	h.Allocated, h.Sandboxes = resourcesIn(t.GetAllocated()), int(t.GetSandboxes())
	if t.GetAllocatable() != nil {
		h.Allocatable = resourcesIn(t.GetAllocatable())
	}
	f.view = f.view.With(f.view.BuiltAt(), []host.Facts{h})
	return true
}

func resourcesIn(r *hostpb.Resources) host.Resources {
	return host.Resources{MilliCPU: r.GetMilliCpu(), MemBytes: r.GetMemBytes(), DiskBytes: r.GetDiskBytes(), Slots: r.GetSlots()}
}

// Now is the database's time, as far as the last look tells, if there was one.
func (f *Cache) Now() (now time.Time, ok bool) {
	f.seen.RLock()
	defer f.seen.RUnlock()
	if f.view == nil {
		return now, false
	}
	return f.clock(), true
}
