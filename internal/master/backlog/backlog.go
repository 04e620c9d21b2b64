// Package backlog keeps the creates that wait for capacity or quota, and lets each go on to the admission queue as soon
// as it fits. It has that queue's limits and weights.
//
// A waiting create is only an open request: it has no row and reserves nothing, so a caller that leaves and a
// master that stops leave nothing behind. Masters share a summary of their backlogs through the database.
package backlog

import (
	"container/list"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// Config contains the dependencies of a Backlog.
type Config struct {
	DB      *masterdb.DB
	Log     *slog.Logger
	Metrics prometheus.Registerer
	Fleet   *fleet.Cache
	Placer  *placement.Placer
}

// Backlog contains the waiting creates of one master.
type Backlog struct {
	Config
	PollInterval  time.Duration // how often it looks for room that was freed through another master
	ShareInterval time.Duration // how often it updates its earmarks, and its summary for other masters

	id         string
	wake       wake.Signal
	vacant     vacantFleet
	foreign    []earmark // the earmarks of other masters; only dispatch uses them
	foreignAt  time.Time
	accounts   map[string]*quota.Account // the quota accounts that were read within ampleTime, by owner
	accountsAt time.Time
	shared     bool // The database may have this master's summary. Only share uses this.

	mu      sync.Mutex
	flows   map[flowKey]*flow
	waiting int
	tickets uint64
	clock   float64 // the turn of the flow that was served last
	// granted is, by owner, the quota of the creates that have been given room but have no rows yet.
	granted  map[string]quota.Demand
	nominees []*ticket // the creates that may earmark hosts
}

type flowKey struct{ owner, queue string }

// flow contains the creates of one tenant, or of one of the operator's callers.
type flow struct {
	flowKey
	lines   map[string]*line // by Request.shape
	waiting int
	turn    float64 // The flow with the lowest turn is served first.
	nominee *ticket // its oldest create that lacks capacity, which may have left since
	creates quotaBlock
	wakes   quotaBlock
}

// line contains equal creates in their order of arrival. Only the first is tried, so a long line costs no more time
// than a short one.
type line struct {
	flow    *flow
	shape   string
	tickets list.List
	cause   error // why the first does not fit
	paused  time.Time
}

func (l *line) first() *ticket { return l.tickets.Front().Value.(*ticket) }

// ticket is a create's place in the backlog.
type ticket struct {
	Request
	number uint64
	since  time.Time // by the database's clock
	room   chan *Room

	line    *line
	element *list.Element // nil once it has left
	earmark earmark
}

// New returns an empty Backlog and registers its metrics.
func New(c Config) *Backlog {
	b := &Backlog{
		Config: c, PollInterval: 100 * time.Millisecond, ShareInterval: time.Second,
		id: id.New(""), wake: wake.New(), flows: map[flowKey]*flow{}, granted: map[string]quota.Demand{},
	}
	c.Fleet.OnUsage = b.wake.Fire
	c.Metrics.MustRegister(b.gauges()...)
	return b
}

// ErrNotTried means that a wait ended before the backlog had checked whether the request fits. The caller should try
// once without a room.
var ErrNotTried = errors.New("the wait ended before the request was tried")

// Wait blocks until there is room for r. It returns no room and no error if waiting cannot help for a reason that
// the create itself will report. A create that has lost its room passes that as lost, and gets its place back.
func (b *Backlog) Wait(ctx context.Context, r Request, deadline time.Time, lost *Room) (*Room, error) {
	switch err := b.checkPossible(ctx, r); {
	case errors.Is(err, errIneligible) && r.Wake: // A wake-up may still have to wait for quota.
	case errors.Is(err, errIneligible):
		return nil, nil
	case err != nil:
		return nil, err
	}
	t, err := b.enqueue(r, lost)
	if err != nil {
		return nil, err
	}
	b.wake.Fire()
	expiry := time.NewTimer(time.Until(deadline))
	defer expiry.Stop()
	select {
	case room := <-t.room:
		return room, nil
	case <-expiry.C:
	case <-ctx.Done():
	}
	b.mu.Lock()
	left, cause := b.remove(t), t.line.cause
	b.mu.Unlock()
	b.wake.Fire()
	switch {
	case !left:
		return <-t.room, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case cause == nil:
		return nil, ErrNotTried
	}
	return nil, Expired(cause)
}

// Expired returns the error of a create whose wait has ended. A cause other than a lack of room keeps its code.
func Expired(cause error) error {
	if code := fault.Of(cause); code == fault.NoHost || code == fault.StoreUnavailable {
		return cause
	}
	expired := &fault.Error{Code: fault.WaitExpired, Message: "there was no room in time: " + describe(cause)}
	if remedy := fault.OwnRemedy(cause); remedy != "" && room.IsLack(cause) {
		expired.Remedy = "wait longer; otherwise " + remedy
	}
	return expired
}

func (b *Backlog) enqueue(r Request, lost *Room) (*ticket, error) {
	key, shape, limits := flowKey{r.Owner, r.Queue}, r.shape(), b.Placer.Rules.Load().Queue()
	t := &ticket{Request: r, room: make(chan *Room, 1)}
	t.since, _ = b.Fleet.Now() // This cannot fail, because checkPossible has loaded a view.
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.flows[key]
	if f == nil {
		f = &flow{flowKey: key, lines: map[string]*line{}, turn: b.clock}
	}
	switch n := len(r.Sandboxes); {
	case lost != nil, r.Wake:
		// The limits do not apply to a create that returns to its place, or to a wake-up, of which each sandbox has at
		// most one.
	case f.waiting > 0 && f.waiting+n > limits.PerTenant:
		return nil, b.Placer.Admission.Shed(scheduler.ShedTenant, "%d creates of tenant %q already wait for room", f.waiting, r.Queue)
	case b.waiting > 0 && b.waiting+n > limits.Total:
		return nil, b.Placer.Admission.Shed(scheduler.ShedTotal, "%d creates already wait for room", b.waiting)
	}
	t.line = f.lines[shape]
	if t.line == nil {
		t.line = &line{flow: f, shape: shape}
	}
	b.flows[key] = f
	f.lines[shape] = t.line
	b.waiting += len(r.Sandboxes)
	f.waiting += len(r.Sandboxes)
	if lost == nil {
		b.tickets++
		t.number = b.tickets
		t.element = t.line.tickets.PushBack(t)
		return t, nil
	}
	// The whole line pauses, because the creates behind this one would probably fail in the same way.
	t.line.cause = lost.cause
	t.line.paused = lost.retryAt
	t.number = lost.ticket.number
	t.since = lost.ticket.since
	t.element = t.line.tickets.PushFront(t)
	t.earmark = earmark{Since: lost.ticket.earmark.Since, Size: t.size()} // The create that took its room counts as having overtaken it.
	for e := t.element.Next(); e != nil && e.Value.(*ticket).number < t.number; e = t.element.Next() {
		t.line.tickets.MoveAfter(t.element, e)
	}
	return t, nil
}

// remove reports whether t was still waiting. The caller holds b.mu.
func (b *Backlog) remove(t *ticket) bool {
	if t.element == nil {
		return false
	}
	l, f := t.line, t.line.flow
	l.tickets.Remove(t.element)
	if l.tickets.Len() == 0 {
		delete(f.lines, l.shape)
	}
	t.element = nil
	b.waiting -= len(t.Sandboxes)
	f.waiting -= len(t.Sandboxes)
	return true
}
