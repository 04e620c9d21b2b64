package backlog

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxYield is how long a wake-up that fits stands back for a larger request. It is limited, because the room that the
// larger request waits for may come only after this sandbox has run, or never.
const maxYield = 10 * time.Second

// yields reports whether t stands back for older requests, at a time by the database's clock.
func (t *ticket) yields(at time.Time) bool { return !t.Wake || at.Sub(t.since) < maxYield }

// quotaBlock is a flow's oldest create or wake-up that exceeds the quota. It makes later, smaller requests wait, so
// that they cannot starve that one.
type quotaBlock struct {
	first   *ticket
	cause   quota.ExceededError
	recheck time.Time
	// overtaken means that it would fit if the sandboxes that have started since it began to wait were asleep.
	overtaken bool
}

// active reports whether the first request is still being tried, which keeps the block up to date.
func (q quotaBlock) active() bool {
	return q.first != nil && q.first.element != nil && q.first == q.first.line.first()
}

// stops reports whether t must wait behind the block. Every later create waits, because a create takes from every kind
// of quota. A wake-up waits only if it does not fit either, or if other wake-ups are what keeps the first request from
// fitting.
func (q quotaBlock) stops(t *ticket, at time.Time) bool {
	switch {
	case !q.active(), t.number < q.first.number:
		return false
	case t == q.first:
		return time.Now().Before(q.recheck)
	case !t.Wake:
		return true
	}
	return q.first.Wake && !q.cause.Fits(t.Quota) || q.overtaken && t.yields(at)
}

func (f *flow) blockFor(t *ticket) *quotaBlock {
	if t.Wake {
		return &f.wakes
	}
	return &f.creates
}

// stoppedByQuota returns the cause of a block that stops t, or nil. The caller holds b.mu.
func (f *flow) stoppedByQuota(t *ticket, at time.Time) error {
	for _, q := range []quotaBlock{f.wakes, f.creates} {
		if q.stops(t, at) {
			return q.cause
		}
	}
	return nil
}

// update adapts the block to the result of trying t. next is zero unless t exceeds the quota. The caller holds b.mu.
func (q *quotaBlock) update(t *ticket, next quotaBlock) {
	switch {
	case !q.active(), q.first == t, next.first != nil && t.number < q.first.number:
		*q = next
	case next.first != nil:
		q.cause = next.cause // The newer error has the more recent usage.
	}
}

// blockOf returns the block that t causes if err says that it exceeds the quota.
func (b *Backlog) blockOf(ctx context.Context, t *ticket, err error) quotaBlock {
	cause, exceeded := errors.AsType[quota.ExceededError](err)
	if !exceeded {
		return quotaBlock{}
	}
	q, need := quotaBlock{first: t, cause: cause, recheck: time.Now().Add(b.PollInterval)}, t.Quota
	if cause.Fits(quota.Demand{Sandboxes: need.Sandboxes, DiskBytes: need.DiskBytes}) {
		ctx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		later, err := store.Read(ctx, b.DB, func(tx *store.Tx) (sandboxdb.QuotaUsage, error) {
			return sandboxdb.StartedSince(ctx, tx, t.Owner, t.since)
		})
		q.overtaken = err == nil && cause.Fits(need.Add(quota.Demand{MilliCPU: later.MilliCPU, MemBytes: later.MemBytes, GPUs: later.GPUs}, -1))
	}
	return q
}
