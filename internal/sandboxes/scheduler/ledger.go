package scheduler

import (
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Reservation sets a host's resources aside from a decision until the host's report includes the sandbox, the
// attempt fails, or the reservation expires. Metrics call it a charge.
type Reservation struct {
	Sandbox   sandbox.ID
	Host      host.ID
	Template  template.ID
	Resources host.Resources
	At        time.Time // time of the decision, by the database's clock
	// ConfirmedAt is when the host confirmed the sandbox, or zero.
	ConfirmedAt time.Time
	// Revision is the host's usage revision at admission, or 0 if unknown.
	Revision int64
}

// hostTotals is the sum of one host's reservations.
type hostTotals struct {
	resources      host.Resources
	open, creating int64
}

// Ledger tracks reservations. It is safe for concurrent use.
//
// Each master has its own ledger, and learns of other masters' placements only from host reports. In
// between, the host's admission check prevents oversubscription.
type Ledger struct {
	mu       sync.Mutex
	open     map[sandbox.ID]entry
	byHost   map[host.ID]hostTotals
	pressure map[pressureKey]int64

	// The totals by lane, for the roster of the latest decision.
	bound *roster
	pages []*pageTotals
	cycle cycle // scratch space for the decision in progress

	edits    uint64 // counts changes to pages
	cache    map[shape]*shapeCache
	seenOnce map[shape]bool // shapes that are not cached yet
	shapes   []shape        // the keys of cache, as a ring
	oldest   int            // index in shapes
}

// entry is a Reservation without its key. A map would allocate each value separately above 128 bytes.
type entry struct {
	host            host.ID
	template        template.ID
	resources       host.Resources
	at, confirmedAt time.Time
	revision        int64
}

// pressureKey identifies the in-flight creates of a template on a host.
type pressureKey struct {
	template template.ID
	host     host.ID
}

// pageTotals contains the reservations on the hosts of a page.
type pageTotals struct {
	amount                   [dims][lanes]int64
	peak                     [dims]int64 // upper bound of amount
	open, creating           [lanes]int64
	maxOpen                  int64  // upper bound of open
	version                  uint64 // changes with every update; 0: never reserved
	openLanes, creatingLanes uint64 // lanes where open and creating, respectively, are positive
}

// noReservations stands in for pages without reservations.
var noReservations pageTotals

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{
		open: map[sandbox.ID]entry{}, byHost: map[host.ID]hostTotals{}, pressure: map[pressureKey]int64{},
		cache: make(map[shape]*shapeCache, maxShapes), seenOnce: make(map[shape]bool, maxSeenOnce),
	}
}

// Reserve adds r, replacing any reservation for the same sandbox.
func (l *Ledger) Reserve(r Reservation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reserve(r)
}

func (l *Ledger) reserve(r Reservation) {
	l.release(r.Sandbox)
	e := entry{r.Host, r.Template, r.Resources, r.At, r.ConfirmedAt, r.Revision}
	l.open[r.Sandbox] = e
	t := hostTotals{resources: e.resources, open: 1}
	if e.confirmedAt.IsZero() {
		t.creating = 1
	}
	l.add(e, t)
}

// Release removes the reservation of a sandbox that failed to start or has terminated.
func (l *Ledger) Release(id sandbox.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release(id)
}

func (l *Ledger) release(id sandbox.ID) {
	e, ok := l.open[id]
	if !ok {
		return
	}
	delete(l.open, id)
	t := hostTotals{resources: host.Resources{}.Sub(e.resources), open: -1}
	if e.confirmedAt.IsZero() {
		t.creating = -1
	}
	l.add(e, t)
}

// ConfirmAt records that the host admitted the sandbox at the given usage revision (0 if unknown). The
// reservation remains until a report includes the sandbox; otherwise its resources would briefly appear
// free. A report includes it if it has reached that revision or, without revisions, if it is newer than
// now.
func (l *Ledger) ConfirmAt(id sandbox.ID, now time.Time, revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, ok := l.open[id]
	if !ok || !e.confirmedAt.IsZero() {
		return
	}
	e.confirmedAt = now
	e.revision = revision
	l.open[id] = e
	l.add(e, hostTotals{creating: -1})
}

// add applies the delta t to every index of e's host.
func (l *Ledger) add(e entry, t hostTotals) {
	sum := l.byHost[e.host]
	sum.resources = sum.resources.Add(t.resources)
	sum.open += t.open
	sum.creating += t.creating
	if sum == (hostTotals{}) {
		delete(l.byHost, e.host)
	} else {
		l.byHost[e.host] = sum
	}
	if e.template != "" && t.creating != 0 {
		k := pressureKey{e.template, e.host}
		l.pressure[k] += t.creating
		if l.pressure[k] == 0 {
			delete(l.pressure, k)
		}
	}
	if l.bound == nil {
		return
	}
	if n, ok := l.bound.index.get(e.host); ok {
		l.setLane(n, sum)
	}
}

// setLane stores the totals of the host in lane n.
func (l *Ledger) setLane(n int32, t hostTotals) {
	h := l.pages[n/lanes]
	if h == nil {
		if t == (hostTotals{}) {
			return
		}
		h = &pageTotals{}
		l.pages[n/lanes] = h
	}
	l.edits++
	h.version = l.edits
	i, bit := n%lanes, uint64(1)<<(n%lanes)
	for d, amount := range amounts(t.resources) {
		h.amount[d][i] = amount
		h.peak[d] = max(h.peak[d], amount)
	}
	h.open[i] = t.open
	h.creating[i] = t.creating
	h.openLanes = h.openLanes &^ bit
	h.creatingLanes = h.creatingLanes &^ bit
	if t.open > 0 {
		h.openLanes |= bit
	}
	if t.creating > 0 {
		h.creatingLanes |= bit
	}
	h.maxOpen = max(h.maxOpen, t.open)
	if h.openLanes == 0 {
		h.peak = [dims]int64{}
		h.maxOpen = 0
	}
}

// bind rebuilds the per-lane totals if v has a different roster.
func (l *Ledger) bind(v *View) {
	if l.bound == v.roster {
		return
	}
	l.bound = v.roster
	l.pages = make([]*pageTotals, len(v.pages))
	for id, t := range l.byHost {
		if n, ok := v.roster.index.get(id); ok {
			l.setLane(n, t)
		}
	}
}

// page returns the totals of page k.
func (l *Ledger) page(k int) *pageTotals {
	if h := l.pages[k]; h != nil {
		return h
	}
	return &noReservations
}

// Observe releases the confirmed reservations that the host reports in v include.
func (l *Ledger) Observe(v *View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, e := range l.open {
		if e.confirmedAt.IsZero() {
			continue
		}
		n, ok := v.roster.index.get(e.host)
		if !ok {
			continue
		}
		h := v.at(n)
		reported := h.HeartbeatAt.After(e.confirmedAt)
		if e.revision > 0 && h.Usage.Revision > 0 {
			reported = h.Usage.Revision >= e.revision
		}
		if reported {
			l.release(id)
		}
	}
}

// Expire releases reservations made before the given time as abandoned, and returns their sandboxes.
func (l *Ledger) Expire(before time.Time) []sandbox.ID {
	l.mu.Lock()
	defer l.mu.Unlock()
	var expired []sandbox.ID
	for id, e := range l.open {
		if e.at.Before(before) {
			l.release(id)
			expired = append(expired, id)
		}
	}
	slices.Sort(expired)
	return expired
}

// Reserved returns the resources reserved on a host.
func (l *Ledger) Reserved(id host.ID) host.Resources {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byHost[id].resources
}

// ReservedFor returns the resources of a sandbox's reservation, which are zero if it has none.
func (l *Ledger) ReservedFor(id sandbox.ID) host.Resources {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open[id].resources
}

// Has reports whether a sandbox has a reservation.
func (l *Ledger) Has(id sandbox.ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.open[id]
	return ok
}

// Len returns the number of reservations.
func (l *Ledger) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.open)
}
