package backlog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
)

// storeTimeout limits each use of the database, because no create gets room meanwhile.
const storeTimeout = 10 * time.Second

// Run gives room to waiting creates until ctx ends.
func (b *Backlog) Run(ctx context.Context) {
	defer periodic.Start(ctx, b.ShareInterval, b.share)()
	for {
		var poll <-chan time.Time
		if b.dispatch(ctx) {
			poll = time.After(b.PollInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		case <-poll:
		}
	}
}

// dispatch serves the lines in turn until none fits, and reports whether any is left.
func (b *Backlog) dispatch(ctx context.Context) bool {
	blocked := map[*line]bool{}
	serve := func(t *ticket) bool {
		blocked[t.line] = !b.try(ctx, t)
		return !blocked[t.line]
	}
	for slices.ContainsFunc(b.candidates(blocked), serve) {
		if len(b.wake) > 0 {
			break // Room has been freed. Start over, so that it goes to the flow whose turn it is.
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting > 0
}

// candidates returns the first create of each line that is not blocked. They are ordered by their tenants' turns, and
// then by age.
func (b *Backlog) candidates(blocked map[*line]bool) (list []*ticket) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, f := range b.flows {
		// An empty flow stays until its next turn. Otherwise a caller with one create at a time would always be first.
		if f.waiting == 0 && (f.turn <= b.clock || b.waiting == 0) {
			delete(b.flows, key)
		}
		for _, l := range f.lines {
			if !blocked[l] {
				list = append(list, l.first())
			}
		}
	}
	slices.SortFunc(list, func(x, y *ticket) int {
		return cmp.Or(cmp.Compare(x.line.flow.turn, y.line.flow.turn), cmp.Compare(x.number, y.number))
	})
	return list
}

// try gives t its room if it fits, and reports whether t has left the backlog.
func (b *Backlog) try(ctx context.Context, t *ticket) bool {
	b.refreshForeign(ctx)
	l, f, now := t.line, t.line.flow, time.Now()
	at, _ := b.Fleet.Now() // This cannot fail, because a view was loaded before t was enqueued.
	b.mu.Lock()
	overQuota := f.stoppedByQuota(t, at)
	lackedQuota := f.blockFor(t).first == t
	paused := now.Before(l.paused)
	l.cause = cmp.Or(overQuota, l.cause)
	room := &Room{backlog: b, ticket: t, earmarked: b.earmarkedAgainst(t, at)}
	b.mu.Unlock()
	if overQuota != nil || paused {
		return false
	}
	err := b.reserve(ctx, room, lackedQuota)
	if errors.As(err, new(quota.TooLargeError)) {
		err = errIneligible // The tenant's quota was lowered during the wait.
	}
	if t.Wake && err != nil && !errors.Is(err, fault.NoCapacity) && !errors.Is(err, fault.QuotaExceeded) {
		err = errIneligible
	}
	block := b.blockOf(ctx, t, err)

	b.mu.Lock()
	defer b.mu.Unlock()
	f.blockFor(t).update(t, block)
	switch {
	case err != nil && !errors.Is(err, errIneligible):
		l.cause = err
		if errors.Is(err, fault.NoCapacity) {
			nominate(t, at)
		}
		return false
	case !b.remove(t):
		t.release(b.Fleet.Ledger)
	case err != nil:
		t.room <- nil
	default:
		b.clock = max(b.clock, f.turn)
		f.turn = b.clock + float64(len(t.Sandboxes))/cmp.Or(b.Placer.Rules.Load().Queue().Weights[f.queue], 1)
		b.granted[t.Owner] = b.granted[t.Owner].Add(t.Quota, 1)
		t.room <- room
	}
	return true
}

// reserve reserves the capacity of a room, if that is free and within the quota.
func (b *Backlog) reserve(ctx context.Context, room *Room, lackedQuota bool) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	view, _, err := b.Fleet.View(ctx)
	if err != nil {
		return err
	}
	r, rules := room.ticket.Request, b.Placer.Rules.Load()
	// A request that lacked quota last time checks it first. Otherwise its short-lived reservation could make a host
	// look full to other creates.
	if lackedQuota {
		if err := b.checkQuota(ctx, r); err != nil {
			return err
		}
	}
	withView := b.Fleet.WithView
	if len(r.Sandboxes) > 1 {
		withView = b.Fleet.WithViewAlone
	}
	withView(func(v *scheduler.View, now time.Time) {
		_, err = attempt{rules.Scheduler, v, b.Fleet.Ledger, rules.Breakers, now, room.earmarked}.reserve(r)
	})
	switch {
	case err == nil && lackedQuota: // Its quota was checked above.
	case err == nil:
		if err = b.checkQuota(ctx, r); err != nil {
			r.release(b.Fleet.Ledger)
		}
	case !errors.Is(err, fault.NoCapacity) && r.Wake:
		return b.checkQuota(ctx, r) // The wake-up's host takes no creates, so that host alone decides on its capacity.
	case !errors.Is(err, fault.NoCapacity) && b.fitVacant(view, r) != nil:
		return errIneligible // Its template or its host has gone.
	}
	return err
}

// The account of a tenant with room for ampleRequests like the present one is not read again for ampleTime. That
// matters because the dispatcher serves one request at a time. The transaction that takes the quota still enforces it.
const (
	ampleRequests = 64
	ampleTime     = 250 * time.Millisecond
)

// checkQuota returns an error unless r fits its tenant's quota. Only the dispatcher's goroutine may call it.
func (b *Backlog) checkQuota(ctx context.Context, r Request) (err error) {
	if r.Quota == (quota.Demand{}) {
		return nil
	}
	if time.Since(b.accountsAt) > ampleTime {
		b.accounts = map[string]*quota.Account{}
		b.accountsAt = time.Now()
	}
	if a := b.accounts[r.Owner]; a != nil && new(*a).Take(quota.Demand{}.Add(r.Quota, ampleRequests)) == nil {
		return a.Take(r.Quota)
	}
	b.accounts[r.Owner], err = b.readQuota(ctx, r)
	return err
}

// readQuota returns a tenant's account if it has room for r besides the requests that were granted.
func (b *Backlog) readQuota(ctx context.Context, r Request) (*quota.Account, error) {
	if r.Quota == (quota.Demand{}) {
		return nil, nil
	}
	b.mu.Lock()
	// This is read before the database, so that a create which is just being stored is counted at least once.
	granted := b.granted[r.Owner]
	b.mu.Unlock()
	return store.Read(ctx, b.DB, func(tx *store.Tx) (*quota.Account, error) { return quota.Check(ctx, tx, r.Owner, granted, r.Quota) })
}
