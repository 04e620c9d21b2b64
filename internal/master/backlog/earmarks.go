package backlog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxNominees limits the number of tenants whose earmarks a master computes.
const maxNominees = 16

// earmark keeps smaller creates off some hosts, so that a large create does not wait forever. It covers the hosts on
// which that create would fit by now if no later one had overtaken it. It does not begin sooner, because the sandboxes
// that were there first may never end, and the hosts would then stay partly idle.
type earmark struct {
	// Since is when the create became its tenant's oldest without capacity, by the database's clock.
	Since time.Time      `json:"since"`
	Size  host.Resources `json:"size"`
	Hosts []host.ID      `json:"hosts"`
	// DiskOnly means that the create lacks only disk space, to which a wake-up has the first claim.
	DiskOnly bool `json:"disk_only,omitempty"`

	began  time.Time // when it first had hosts
	lapses int
}

// firstEarmarkTime limits an earmark, because a sandbox that overtook the create may never end either.
const firstEarmarkTime = 5 * time.Minute

// update sets the earmark's hosts. When an earmark lapses, the sandboxes that overtook count as having been there
// first. The next earmark lasts twice as long, so that jobs of any length eventually end within one.
func (h *earmark) update(hosts []host.ID, now time.Time) {
	h.Hosts = hosts
	switch {
	case len(hosts) == 0:
	case h.began.IsZero():
		h.began = now
	case now.Sub(h.began) > firstEarmarkTime<<h.lapses:
		*h = earmark{Since: now, Size: h.Size, lapses: h.lapses + 1}
	}
}

// earmarkedAgainst returns the hosts that t may not use. Only earlier earmarks count, so two creates never block each
// other. The caller holds b.mu.
func (b *Backlog) earmarkedAgainst(t *ticket, at time.Time) (hosts []host.ID) {
	if !t.yields(at) {
		return nil
	}
	size := t.size()
	for _, h := range append(b.ownEarmarks(), b.foreign...) {
		if t.Wake && h.DiskOnly {
			continue
		}
		if !h.Size.Fits(size) && (t.earmark.Since.IsZero() || h.Since.Before(t.earmark.Since)) {
			hosts = append(hosts, h.Hosts...)
		}
	}
	return hosts
}

// ownEarmarks returns the earmarks of this master's creates. The caller holds b.mu.
func (b *Backlog) ownEarmarks() (earmarks []earmark) {
	for _, t := range b.nominees {
		if t.element != nil && len(t.earmark.Hosts) > 0 {
			earmarks = append(earmarks, t.earmark)
		}
	}
	return earmarks
}

// nominate makes t the one create of its tenant that may earmark hosts, unless an older create lacks capacity too. The
// caller holds b.mu.
func nominate(t *ticket, now time.Time) {
	f := t.line.flow
	if h := f.nominee; h != nil && h.element != nil && h.number <= t.number {
		return
	}
	f.nominee = t
	if t.earmark.Since.IsZero() {
		t.earmark = earmark{Since: now, Size: t.size()}
	}
}

// chooseNominees returns the tenants' nominees that have waited longest.
func (b *Backlog) chooseNominees() []*ticket {
	b.mu.Lock()
	defer b.mu.Unlock()
	var nominees []*ticket
	for _, f := range b.flows {
		if t := f.nominee; t != nil && t.element != nil {
			nominees = append(nominees, t)
		}
	}
	slices.SortFunc(nominees, func(x, y *ticket) int { return x.earmark.Since.Compare(y.earmark.Since) })
	b.nominees = nominees[:min(len(nominees), maxNominees)]
	return b.nominees
}

func (b *Backlog) updateEarmarks(ctx context.Context) error {
	for _, t := range b.chooseNominees() {
		hosts, err := b.hostsToEarmark(ctx, t)
		if err != nil && !errors.Is(err, fault.QuotaExceeded) {
			return err
		}
		now, _ := b.Fleet.Now()
		diskOnly := len(hosts) > 0 && b.fitsWithoutDisk(ctx, t.Request)
		b.mu.Lock()
		t.earmark.DiskOnly = diskOnly
		t.earmark.update(hosts, now)
		b.mu.Unlock()
	}
	return nil
}

// hostsToEarmark returns the hosts that t would get without the sandboxes that have overtaken it.
func (b *Backlog) hostsToEarmark(ctx context.Context, t *ticket) ([]host.ID, error) {
	if _, err := b.readQuota(ctx, t.Request); err != nil {
		return nil, err
	}
	later, err := store.Read(ctx, b.DB, func(tx *store.Tx) ([]sandboxdb.HostLoad, error) {
		return sandboxdb.LoadSince(ctx, tx, t.earmark.Since)
	})
	if err != nil {
		return nil, err
	}
	v, now, err := b.Fleet.View(ctx)
	if err != nil {
		return nil, err
	}
	var relieved []host.Record
	for _, load := range later {
		if h, ok := v.Host(load.Host); ok {
			h.Allocated = h.Allocated.Sub(load.Resources)
			h.Sandboxes -= int(load.Slots)
			h.Usage.MemUsedBytes -= load.MemBytes
			h.Usage.Creating = 0
			relieved = append(relieved, h)
		}
	}
	rules := b.Placer.Rules.Load()
	// If t would not fit even then, there are no hosts.
	hosts, _ := attempt{rules.Scheduler, v.With(now, relieved), scheduler.NewLedger(), rules.Breakers, now, nil}.reserve(t.Request)
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}

func (b *Backlog) fitsWithoutDisk(ctx context.Context, r Request) bool {
	v, now, err := b.Fleet.View(ctx)
	if err != nil || r.Wake {
		return false
	}
	r.Sandboxes = slices.Clone(r.Sandboxes)
	for i := range r.Sandboxes {
		r.Sandboxes[i].Resources.DiskBytes = 0
	}
	rules := b.Placer.Rules.Load()
	_, err = attempt{rules.Scheduler, v, scheduler.NewLedger(), rules.Breakers, now, nil}.reserve(r)
	return err == nil
}
