package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// QueueConfig configures the admission queue.
type QueueConfig struct {
	PerTenant int                `yaml:"per_tenant"` // maximum queued creates per tenant and instance type
	Total     int                `yaml:"total"`      // maximum queued creates
	Weights   map[string]float64 `yaml:"weights"`    // by tenant; the default is 1
	// Service is the expected duration of an admitted create. A create with less time left is not started.
	Service time.Duration `yaml:"service_time" alias:"service"`
	// InFlight limits a master's concurrent creates. Zero selects the default.
	InFlight int `yaml:"in_flight"`
}

// DefaultQueueConfig allows 1000 queued creates per tenant.
func DefaultQueueConfig() QueueConfig {
	return QueueConfig{PerTenant: 1000, Total: 20_000, Service: 50 * time.Millisecond, InFlight: 256}
}

// QueueEntry is a queued request.
type QueueEntry struct {
	ID           string
	Tenant       string
	InstanceType string
	Cost         float64   // in units of an ordinary create; 0: one
	Deadline     time.Time // zero: none
}

// BusyError reports that the queue is full or cannot meet a request's deadline.
type BusyError struct {
	RetryAfter time.Duration // estimated delay before a retry can succeed
	Reason     string        // one of the Shed constants
	cause      error
}

// Reasons for shedding a request.
const (
	ShedTenant = "tenant_full" // the tenant's queue is full
	ShedTotal  = "total_full"  // the whole queue is full
	ShedLate   = "too_late"    // the request would miss its deadline
)

// Busy returns a BusyError whose retry delay is clamped to between a second and a minute.
func Busy(after time.Duration, reason, format string, args ...any) *BusyError {
	after = min(time.Minute, max(time.Second, after))
	return &BusyError{after, reason, fault.New(fault.QueueFull, format+"; try again in %s", append(args, after.Round(time.Second))...)}
}

func (e *BusyError) Error() string { return e.cause.Error() }

// After returns RetryAfter, for callers that do not import this package.
func (e *BusyError) After() time.Duration { return e.RetryAfter }

// Unwrap returns a fault.QueueFull.
func (e *BusyError) Unwrap() error { return e.cause }

// Queue implements start-time fair queuing for each instance type: tenants are served in proportion to
// their weights, regardless of how much they submit. It is not safe for concurrent use.
type Queue struct {
	conf   QueueConfig
	byType map[string]*typeQueue
	byID   map[string]*flow
	n      int
	seq    uint64
}

// typeQueue is the queue of one instance type.
type typeQueue struct {
	flows map[string]*flow // tenants that have entries, or were served ahead of the clock
	n     int              // queued entries
	clock float64          // virtual time: the start of the last admitted entry
	rate  float64          // moving average of admissions per second
	since time.Time        // start of the current measurement
	count float64
}

// maxTypeQueues is the number of instance types at which empty queues are pruned.
const maxTypeQueues = 1000

// maxFlows is the number of tenants in a typeQueue at which idle ones are pruned.
const maxFlows = 4096

type flow struct {
	queue   *typeQueue
	tenant  string
	weight  float64
	entries []queued
	last    float64 // virtual finish time of the last entry
}

type queued struct {
	QueueEntry
	start float64
	seq   uint64
}

// NewQueue validates c, and returns fault.BadConfig listing every invalid key.
func NewQueue(c QueueConfig) (*Queue, error) {
	var errs []error
	errorf := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("scheduler.queue."+format, args...))
	}
	if c.PerTenant < 1 || c.Total < c.PerTenant {
		errorf("per_tenant %d, total %d: must be positive, and total must be at least per_tenant", c.PerTenant, c.Total)
	}
	if c.Service < 0 {
		errorf("service_time %s: must not be negative", c.Service)
	}
	if c.InFlight < 0 || c.InFlight > 1e6 {
		errorf("in_flight %d: must be between 0 and 1000000", c.InFlight)
	}
	for tenant, w := range c.Weights {
		if !(w > 0 && w <= 1e6) {
			errorf("weights.%s %v: must be greater than 0 and at most 1000000", tenant, w)
		}
	}
	if len(errs) > 0 {
		slices.SortFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
		return nil, fault.Wrap(fault.BadConfig, errors.Join(errs...), "scheduler configuration")
	}
	return &Queue{conf: c, byType: map[string]*typeQueue{}, byID: map[string]*flow{}}, nil
}

// Reconfigure switches q to the configuration of to. Entries stay queued, in the same order within each
// tenant.
func (q *Queue) Reconfigure(to *Queue) {
	q.conf = to.conf
	for _, l := range q.byType {
		for _, f := range l.flows {
			w := cmp.Or(q.conf.Weights[f.tenant], 1)
			scale, from := f.weight/w, l.clock
			if len(f.entries) > 0 {
				from = f.entries[0].start
			}
			for i := range f.entries {
				f.entries[i].start = from + scale*(f.entries[i].start-from)
			}
			f.last = from + scale*(f.last-from)
			f.weight = w
		}
	}
}

// InFlight returns the limit of concurrent creates.
func (q *Queue) InFlight() int { return cmp.Or(q.conf.InFlight, DefaultQueueConfig().InFlight) }

// Wait estimates the wait of a new entry. It returns 0 until the rate has been measured.
func (q *Queue) Wait(tenant, instanceType string) time.Duration {
	l := q.byType[instanceType]
	if l == nil {
		return 0
	}
	f := l.flows[tenant]
	if f == nil {
		f = &flow{queue: l, weight: cmp.Or(q.conf.Weights[tenant], 1), last: l.clock}
	}
	return l.estimate(f, 1)
}

// Len returns the number of queued entries.
func (q *Queue) Len() int { return q.n }

// Push enqueues t. It returns a *BusyError if the tenant's queue or the whole queue is full, or if t would
// miss its deadline.
func (q *Queue) Push(t QueueEntry, now time.Time) error {
	if _, ok := q.byID[t.ID]; ok || t.ID == "" {
		return fault.New(fault.InvalidInput, "queue entry %q is a duplicate or has no id", t.ID)
	}
	if !(t.Cost > 0 && t.Cost <= 1e6) {
		t.Cost = 1
	}
	l := q.byType[t.InstanceType]
	if l == nil {
		if len(q.byType) >= maxTypeQueues {
			maps.DeleteFunc(q.byType, func(_ string, l *typeQueue) bool { return l.n == 0 })
		}
		l = &typeQueue{flows: map[string]*flow{}}
		q.byType[t.InstanceType] = l
	}
	f := l.flows[t.Tenant]
	if f == nil {
		if len(l.flows) >= maxFlows { // Callers can choose arbitrary tenant names.
			maps.DeleteFunc(l.flows, func(_ string, f *flow) bool { return len(f.entries) == 0 })
		}
		f = &flow{queue: l, tenant: t.Tenant, weight: cmp.Or(q.conf.Weights[t.Tenant], 1), last: l.clock}
	}
	wait := l.estimate(f, t.Cost)
	switch {
	case len(f.entries) >= q.conf.PerTenant:
		return Busy(wait, ShedTenant, "%d creates of tenant %q are already queued", len(f.entries), t.Tenant)
	case q.n >= q.conf.Total:
		return Busy(wait, ShedTotal, "%d creates are already queued", q.n)
	case !t.Deadline.IsZero() && t.Deadline.Sub(now) < wait+q.conf.Service:
		return Busy(wait+q.conf.Service-t.Deadline.Sub(now), ShedLate, "the expected queue wait is %s, but the request times out in %s",
			wait.Round(time.Millisecond), t.Deadline.Sub(now).Round(time.Millisecond))
	}
	if l.n == 0 {
		// Restart the measurement, so that neither idle time nor an earlier slowdown causes rejections.
		l.since = now
		l.count = 0
		l.rate = 0
	}
	start := max(l.clock, f.last)
	f.last = start + t.Cost/f.weight
	f.entries = append(f.entries, queued{t, start, q.seq})
	l.flows[t.Tenant] = f
	q.byID[t.ID] = f
	q.seq++
	q.n++
	l.n++
	return nil
}

// estimate returns the expected wait of a new entry of f.
func (l *typeQueue) estimate(f *flow, cost float64) time.Duration {
	if l.rate <= 0 {
		return 0 // Nothing has been measured yet.
	}
	// The work of each other tenant that comes first is limited by its weight and its backlog.
	span := max(0, f.last-l.clock) + cost/f.weight
	var ahead int64 // It counts in millionths, so that the sum does not depend on the map's order.
	for _, o := range l.flows {
		if o != f {
			ahead += int64(1e6 * min(float64(len(o.entries)), span*o.weight))
		}
	}
	seconds := (float64(ahead)/1e6 + float64(len(f.entries))) / l.rate
	return time.Duration(min(3600, seconds) * float64(time.Second))
}

// Pop dequeues the next entry of an instance type. It also removes, and returns in late, any earlier
// entries that can no longer meet their deadlines.
func (q *Queue) Pop(instanceType string, now time.Time) (t QueueEntry, ok bool, late []QueueEntry) {
	l := q.byType[instanceType]
	if l == nil {
		return QueueEntry{}, false, nil
	}
	for {
		var next *flow
		for tenant, f := range l.flows {
			switch {
			case len(f.entries) > 0:
				if next == nil || f.before(next) {
					next = f
				}
			case f.last <= l.clock:
				delete(l.flows, tenant)
			}
		}
		if next == nil {
			return QueueEntry{}, false, late
		}
		w := next.entries[0]
		if !w.Deadline.IsZero() && w.Deadline.Sub(now) < q.conf.Service {
			q.remove(next, 0, true)
			late = append(late, w.QueueEntry)
			continue
		}
		q.remove(next, 0, false)
		l.clock = max(l.clock, w.start)
		l.served(now, q.InFlight())
		return w.QueueEntry, true, late
	}
}

// served counts an admission and updates the rate. The first measurement covers one admission per
// in-flight slot, because creates that start together also finish together.
func (l *typeQueue) served(now time.Time, slots int) {
	l.count++
	if span := now.Sub(l.since).Seconds(); span >= 1 && (l.rate > 0 || l.count >= float64(slots)) {
		rate := l.count / span
		if l.rate > 0 {
			rate = 0.7*l.rate + 0.3*rate
		}
		l.rate = rate
		l.since = now
		l.count = 0
	}
}

func (f *flow) before(o *flow) bool {
	a, b := f.entries[0], o.entries[0]
	return a.start < b.start || a.start == b.start && a.seq < b.seq
}

// Cancel removes an entry and reports whether it was still queued.
func (q *Queue) Cancel(id string) bool {
	f := q.byID[id]
	if f == nil {
		return false
	}
	q.remove(f, slices.IndexFunc(f.entries, func(w queued) bool { return w.ID == id }), true)
	return true
}

// remove deletes entry i from f. With refund, later entries move up as if it had never been queued.
func (q *Queue) remove(f *flow, i int, refund bool) {
	removed := f.entries[i]
	delete(q.byID, removed.ID)
	f.entries = slices.Delete(f.entries, i, i+1)
	q.n--
	f.queue.n--
	if !refund {
		return
	}
	share := removed.Cost / f.weight
	for k := i; k < len(f.entries); k++ {
		f.entries[k].start -= share
	}
	f.last -= share
}
