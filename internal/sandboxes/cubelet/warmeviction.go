package cubelet

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// evictForCapacityLocked evicts warm sandboxes until the rest fit beside the admitted ones. Creates
// do not wait for the eviction, because a warm sandbox's reservation is only an upper bound.
func (p *warmPool) evictForCapacityLocked(now time.Time) {
	fit := func() bool {
		left := p.ledger.freeLocked().Sub(p.retainedLocked())
		return left.MemBytes >= 0 && left.Slots >= 0
	}
	for len(p.ledger.pooled) > 0 && !fit() && p.evictStandbyLocked("evicted to free capacity") != nil {
		p.notBefore = now.Add(evictionCooldown)
	}
	for _, w := range p.ledger.pooled {
		if fit() {
			return
		}
		if !w.removingLocked() {
			p.notBefore = now.Add(evictionCooldown)
			p.terminateLocked(w, "evicted to free capacity", errDeleted)
		}
	}
}

func (p *warmPool) retainedLocked() (used host.Resources) {
	for _, w := range p.ledger.pooled {
		if !w.removingLocked() {
			used = used.Add(w.idleReservation())
		}
	}
	return used
}

// evictForAddressLocked evicts a warm sandbox to free its address and returns it, or returns nil if
// there is none. The sandbox's removal may already be in progress.
func (p *warmPool) evictForAddressLocked(now time.Time) *Runner {
	for _, w := range p.ledger.pooled {
		p.notBefore = now.Add(evictionCooldown)
		p.terminateLocked(w, "evicted to free a network address", errDeleted)
		return w
	}
	return nil
}

// evictionPending is an admission error that clears once the evicted sandbox is removed.
type evictionPending struct {
	evicted *Runner
	error
}

// awaitEviction waits for the eviction if err is an *evictionPending, and reports whether the
// caller should retry admission. It returns other errors unchanged.
func awaitEviction(ctx context.Context, err error) (again bool, _ error) {
	pending := (*evictionPending)(nil)
	if !errors.As(err, &pending) {
		return false, err
	}
	err = waitFor(ctx, pending.evicted.removed)
	return err == nil, err
}

// evict evicts the warm sandboxes that match and waits for their removal. It returns false if
// done is closed first.
func (p *warmPool) evict(done <-chan struct{}, reason string, match func(journal.Spec) bool) bool {
	p.ledger.Lock()
	var evicted []*Runner
	for _, w := range p.ledger.pooled {
		if match(w.spec) {
			p.terminateLocked(w, reason, errDeleted)
			evicted = append(evicted, w)
		}
	}
	p.ledger.Unlock()
	for _, w := range evicted {
		select {
		case <-w.removed:
		case <-done:
			return false
		}
	}
	return true
}

// Shrink evicts the warm sandboxes that exceed their pool's target and drops expired demand.
func (p *warmPool) Shrink(now time.Time) {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	maps.DeleteFunc(p.demand, func(_ shape, d demand) bool { return d.floor == 0 && now.Sub(d.last) > demandRetention })
	keep, size := poolTargets(p.demand, now, p.cfg), 0
	for _, w := range p.ledger.pooled {
		if !w.spec.Standby {
			size++
		}
		if w.removingLocked() {
			continue
		}
		if s := w.shape; keep[s] > 0 {
			keep[s]--
		} else if w.state == warmIdle {
			p.terminateLocked(w, "evicted because demand fell", errDeleted)
		}
	}
	p.env.metrics.warm.Set(float64(size))
}
