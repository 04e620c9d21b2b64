package backlog

import (
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// Room is the capacity and the quota that are set aside for a create until it has taken them. The methods of a
// nil Room do nothing.
type Room struct {
	backlog   *Backlog
	ticket    *ticket
	earmarked []host.ID // the hosts that it must leave to larger creates
	stored    sync.Once

	cause   error // why it was lost
	retryAt time.Time
}

// Apply lets the request of the create's sandbox i use the room.
func (r *Room) Apply(i int, q *scheduler.Request) {
	if r != nil {
		q.Replaces = r.ticket.Sandboxes[i].Sandbox
		q.Exclude = append(q.Exclude, r.earmarked...)
	}
}

// Stored tells the backlog that the create's rows now count against the quota, so that it stops counting them itself.
func (r *Room) Stored() {
	if r == nil {
		return
	}
	r.stored.Do(func() {
		b, owner := r.backlog, r.ticket.Owner
		b.mu.Lock()
		defer b.mu.Unlock()
		b.granted[owner] = b.granted[owner].Add(r.ticket.Quota, -1)
		if b.granted[owner] == (quota.Demand{}) {
			delete(b.granted, owner)
		}
	})
}

// Release frees what the create has not taken.
func (r *Room) Release() {
	if r != nil {
		r.Stored()
		r.ticket.release(r.backlog.Fleet.Ledger)
		r.backlog.wake.Fire()
	}
}

// Lose records that another create was faster, and when to try again.
func (r *Room) Lose(cause error, delay time.Duration) {
	if r != nil {
		r.cause = cause
		r.retryAt = time.Now().Add(delay)
	}
}
