package backlog

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

const (
	// reclaimTimeout is how long a request waits for evictions, even if it does not wait for room.
	reclaimTimeout = 20 * time.Second
	// maxReclaimPlans limits the choices of hosts, whose paused sandboxes may turn out to have to stay.
	maxReclaimPlans = 3
)

// Evictor frees the disk space of paused sandboxes. See eviction.Evictor.
type Evictor interface {
	MayHelp(*host.Record) bool
	Evict(ctx context.Context, from host.ID, keep sandbox.ID, enough func(context.Context) bool)
}

// evictable returns the hosts on which evictions may help.
func (b *Backlog) evictable(ctx context.Context) (ids []host.ID) {
	v, _, err := b.Fleet.View(ctx)
	if err != nil {
		return nil
	}
	for _, h := range v.Hosts() {
		if b.Evictor.MayHelp(&h) {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// Reclaim evicts paused sandboxes if a request lacks only their disk space, and reports whether it fits after that.
// It calls needs only if a host has any to evict.
func (b *Backlog) Reclaim(ctx context.Context, needs func() (r Request, valid bool)) bool {
	candidates := b.evictable(ctx)
	if len(candidates) == 0 {
		return false
	}
	r, valid := needs()
	if !valid || b.fitWithout(ctx, r, nil) != nil { // an eviction may have just ended
		return valid
	}
	ctx, cancel := context.WithTimeout(ctx, reclaimTimeout)
	defer cancel()
	for range maxReclaimPlans {
		plan := slices.DeleteFunc(b.fitWithout(ctx, r, candidates), func(id host.ID) bool { return !slices.Contains(candidates, id) })
		for i, id := range plan {
			b.Evictor.Evict(ctx, id, r.Sandboxes[0].Sandbox, func(ctx context.Context) bool {
				// It has done its part, or others have taken so much that it cannot.
				return b.fitWithout(ctx, r, plan[i+1:]) != nil || b.fitWithout(ctx, r, plan[i:]) == nil
			})
		}
		if fits := b.fitWithout(ctx, r, nil) != nil; fits || len(plan) == 0 {
			return fits
		}
		candidates = slices.DeleteFunc(candidates, func(id host.ID) bool { return slices.Contains(plan, id) })
	}
	return false
}

// fitWithout returns the hosts that r would get if some hosts had the disk space of their paused sandboxes, or nil.
func (b *Backlog) fitWithout(ctx context.Context, r Request, emptied []host.ID) []host.ID {
	v, now, err := b.Fleet.View(ctx)
	if err != nil {
		return nil
	}
	var changed []host.Record
	for _, h := range v.Hosts() {
		reserved, empty := b.Fleet.Ledger.Reserved(h.ID), slices.Contains(emptied, h.ID)
		if empty {
			h.Allocatable.DiskBytes, h.Sleepers.WakeRoom = h.Allocatable.DiskBytes+h.Sleepers.Bytes, 0
		}
		if h.Allocated = h.Allocated.Add(reserved); empty || reserved != (host.Resources{}) {
			changed = append(changed, h)
		}
	}
	rules := b.Placer.Rules.Load()
	hosts, _ := packing{rules.Scheduler, v.With(now, changed), scheduler.NewLedger(), rules.Breakers, now, nil}.reserve(r) // none if it does not fit
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// reclaimForWaiters calls Reclaim for the requests that wait for capacity, until ctx ends.
func (b *Backlog) reclaimForWaiters(ctx context.Context) {
	for delay := b.ShareInterval; backoff.Sleep(ctx, delay) == nil; {
		waiters := b.lackingCapacity()
		helped := make([]bool, len(waiters))
		var all sync.WaitGroup
		for i, r := range waiters {
			all.Go(func() {
				helped[i] = b.Reclaim(ctx, func() (Request, bool) { return r, b.fitWithout(ctx, r, nil) == nil })
			})
		}
		all.Wait()
		if delay = b.ShareInterval; slices.Contains(helped, true) {
			b.wake.Fire()
			delay = b.PollInterval // the next in line probably lacks the same
		}
	}
}

// lackingCapacity returns the first requests of some lines that wait for capacity, in the order of their turns.
func (b *Backlog) lackingCapacity() (list []Request) {
	first := b.candidates(nil)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range first {
		if len(list) < maxHolders && errors.Is(t.line.cause, fault.NoCapacity) {
			list = append(list, t.Request)
		}
	}
	return list
}
