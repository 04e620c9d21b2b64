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

// maxHolders bounds the tenants whose holds a master computes.
const maxHolders = 16

// hold keeps smaller creates off the hosts on which a create would fit by now, had none overtaken it. It does not
// begin sooner, because the sandboxes that were there first may never end, and the hosts would stay partly idle.
type hold struct {
	Since time.Time      `json:"since"` // when it became its tenant's oldest create without capacity, by the database's clock
	Size  host.Resources `json:"size"`
	Hosts []host.ID      `json:"hosts"`
	// DiskOnly means that the create lacks only disk space, to which a wake-up has the first claim.
	DiskOnly bool `json:"disk_only,omitempty"`

	began  time.Time // when it first had hosts
	lapses int
}

// firstHoldTime limits a hold, because a sandbox that overtook may never end either.
const firstHoldTime = 5 * time.Minute

// update sets the hosts. When a hold lapses, the sandboxes that overtook count as having been there first. The next
// hold lasts twice as long, so that jobs of any length end within one.
func (h *hold) update(hosts []host.ID, now time.Time) {
	h.Hosts = hosts
	switch {
	case len(hosts) == 0:
	case h.began.IsZero():
		h.began = now
	case now.Sub(h.began) > firstHoldTime<<h.lapses:
		*h = hold{Since: now, Size: h.Size, lapses: h.lapses + 1}
	}
}

// heldAgainst returns the hosts that t may not use. Only earlier holds count, so two creates never block each
// other. The caller holds b.mu.
func (b *Backlog) heldAgainst(t *ticket, at time.Time) (hosts []host.ID) {
	if !t.yields(at) {
		return nil
	}
	size := t.size()
	for _, h := range append(b.ownHolds(), b.foreign...) {
		if t.Wake && h.DiskOnly {
			continue
		}
		if !h.Size.Fits(size) && (t.hold.Since.IsZero() || h.Since.Before(t.hold.Since)) {
			hosts = append(hosts, h.Hosts...)
		}
	}
	return hosts
}

// ownHolds needs b.mu.
func (b *Backlog) ownHolds() (holds []hold) {
	for _, t := range b.holders {
		if t.element != nil && len(t.hold.Hosts) > 0 {
			holds = append(holds, t.hold)
		}
	}
	return holds
}

// offerHolder makes t its tenant's holder, unless an older create lacks capacity too. The caller holds b.mu.
func offerHolder(t *ticket, now time.Time) {
	f := t.line.flow
	if h := f.holder; h != nil && h.element != nil && h.number <= t.number {
		return
	}
	f.holder = t
	if t.hold.Since.IsZero() {
		t.hold = hold{Since: now, Size: t.size()}
	}
}

// chooseHolders returns the earliest of the tenants' holders.
func (b *Backlog) chooseHolders() []*ticket {
	b.mu.Lock()
	defer b.mu.Unlock()
	var holders []*ticket
	for _, f := range b.flows {
		if t := f.holder; t != nil && t.element != nil {
			holders = append(holders, t)
		}
	}
	slices.SortFunc(holders, func(x, y *ticket) int { return x.hold.Since.Compare(y.hold.Since) })
	b.holders = holders[:min(len(holders), maxHolders)]
	return b.holders
}

func (b *Backlog) updateHolds(ctx context.Context) error {
	for _, t := range b.chooseHolders() {
		hosts, err := b.hostsToHold(ctx, t)
		if err != nil && !errors.Is(err, fault.QuotaExceeded) {
			return err
		}
		now, _ := b.Fleet.Now()
		diskOnly := len(hosts) > 0 && b.fitsWithoutDisk(ctx, t.Request)
		b.mu.Lock()
		t.hold.DiskOnly = diskOnly
		t.hold.update(hosts, now)
		b.mu.Unlock()
	}
	return nil
}

// hostsToHold returns the hosts that t would get without the sandboxes that have overtaken it.
func (b *Backlog) hostsToHold(ctx context.Context, t *ticket) ([]host.ID, error) {
	if _, err := b.readQuota(ctx, t.Request); err != nil {
		return nil, err
	}
	later, err := store.Read(ctx, b.DB, func(tx *store.Tx) ([]sandboxdb.HostLoad, error) {
		return sandboxdb.LoadSince(ctx, tx, t.hold.Since)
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
	// none if it does not fit
	hosts, _ := packing{rules.Scheduler, v.With(now, relieved), scheduler.NewLedger(), rules.Breakers, now, nil}.reserve(t.Request)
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
	_, err = packing{rules.Scheduler, v, scheduler.NewLedger(), rules.Breakers, now, nil}.reserve(r)
	return err == nil
}
