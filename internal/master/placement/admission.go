package placement

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/scheduler"
)

// MaxBatchCalls is how many hosts a batch calls at once.
const MaxBatchCalls = 64

// AdmissionQueue lets so many creates through at a time and says who is next: tenants of
// an instance type get shares by weight, and instance types take turns.
// Whoever leaves wakes those who may go on; nobody looks by the clock.
type AdmissionQueue struct {
	mu      sync.Mutex
	queue   *scheduler.Queue
	turns   map[string]*waiter // who waits, by ticket
	waiting map[string]int     // how many, by instance type
	kinds   []string           // that somebody waits for; the first has the next turn
	under   int                // creates under way
	tickets uint64

	metrics admissionMetrics
}

// waiter is one who waits.
type waiter struct {
	n    int
	kind string
	said chan error // nil: it is let through
}

type admissionMetrics struct {
	waiting, under prometheus.GaugeFunc
	shed           *prometheus.CounterVec
	wait           prometheus.Histogram
}

// Why a create that waited is not made, beside the words of the queue.
const (
	shedTimeUp = "time_up" // its time was up
	shedGone   = "gone"    // its caller went away
)

// NewAdmissionQueue returns an empty queue with the limits of c.
func NewAdmissionQueue(c scheduler.QueueConfig) (*AdmissionQueue, error) {
	q, err := scheduler.NewQueue(c)
	if err != nil {
		return nil, err
	}
	g := &AdmissionQueue{queue: q, turns: map[string]*waiter{}, waiting: map[string]int{}}
	count := func(of func() int) func() float64 {
		return func() float64 {
			g.mu.Lock()
			defer g.mu.Unlock()
			return float64(of())
		}
	}
	g.metrics = admissionMetrics{
		waiting: prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "paddock_create_queue_waiting", Help: "Creates that wait for their turn in this master."}, count(func() int { return g.queue.Len() })),
		under:   prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "paddock_create_queue_in_flight", Help: "Creates that this master has under way."}, count(func() int { return g.under })),
		shed:    prometheus.NewCounterVec(prometheus.CounterOpts{Name: "paddock_create_queue_shed_total", Help: "Creates that were not begun, by reason."}, []string{"reason"}),
		wait:    prometheus.NewHistogram(prometheus.HistogramOpts{Name: "paddock_create_queue_wait_seconds", Help: "How long creates waited that were let through.", Buckets: prometheus.ExponentialBuckets(0.001, 4, 9)}),
	}
	return g, nil
}

// Collectors returns the metrics of the queue.
func (g *AdmissionQueue) Collectors() []prometheus.Collector {
	return []prometheus.Collector{g.metrics.waiting, g.metrics.under, g.metrics.shed, g.metrics.wait}
}

// Counts returns the number of waiting requests, the length of the scheduler's queue,
// which must be the same, and the number of creates in flight.
func (g *AdmissionQueue) Counts() (waiting, queued, inFlight int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.turns), g.queue.Len(), g.under
}

// Admit waits until it is the turn of a create of a tenant and instance type.
// leave lets the next one through. It is refused with a *scheduler.BusyError,
// which is a fault.QueueFull, if too many wait or its time would not do.
func (pl *Placer) Admit(ctx context.Context, tenant, kind string) (leave func(), err error) {
	return pl.AdmitN(ctx, tenant, kind, 1)
}

// AdmitN is enter for n creates at once. They are let through together, also
// where fewer are free, and pay as n, but take no more places than hosts are
// called at once: else one large batch keeps all others out until its end.
func (pl *Placer) AdmitN(ctx context.Context, tenant, kind string, n int) (leave func(), err error) {
	return pl.Admission.Admit(ctx, tenant, pl.QueueKey(kind), n)
}

// QueueKey is where an instance type waits. Types take turns, so one that no host
// has must not be a line of its own: else who makes up many has most turns.
func (pl *Placer) QueueKey(kind string) string {
	if pl.Fleet.HasInstanceType(kind) {
		return kind
	}
	return ""
}

// Admit blocks until n creates may start. The caller must call leave when they
// finish.
func (g *AdmissionQueue) Admit(ctx context.Context, tenant, kind string, n int) (leave func(), err error) {
	began := time.Now()
	places := min(max(1, n), MaxBatchCalls)
	id, t, err := g.ask(ctx, tenant, kind, max(1, n), places, began)
	if err != nil {
		return nil, err
	}
	if t != nil {
		select {
		case err = <-t.said:
		case <-ctx.Done():
			if err = g.giveUp(ctx, id, t, tenant, began); err == nil {
				err = <-t.said // it was called in the same moment
			}
		}
		if err != nil {
			return nil, err
		}
	}
	g.metrics.wait.Observe(time.Since(began).Seconds())
	return sync.OnceFunc(func() { g.leave(places) }), nil
}

// ask lets a create through at once, without a turn, or makes it wait.
func (g *AdmissionQueue) ask(ctx context.Context, tenant, kind string, n, places int, now time.Time) (id string, t *waiter, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.queue.Len() == 0 && g.under < g.queue.InFlight() && ctx.Err() == nil {
		g.under += places
		return "", nil, nil
	}
	g.tickets++
	ticket := scheduler.Ticket{ID: strconv.FormatUint(g.tickets, 10), Tenant: tenant, InstanceType: kind, Cost: float64(n)}
	ticket.Deadline, _ = ctx.Deadline()
	if err := g.queue.Push(ticket, now); err != nil {
		var busy *scheduler.BusyError
		if errors.As(err, &busy) {
			g.metrics.shed.WithLabelValues(busy.Reason).Inc()
		}
		return "", nil, err
	}
	t = &waiter{n: places, kind: kind, said: make(chan error, 1)}
	g.turns[ticket.ID] = t
	if g.waiting[kind]++; g.waiting[kind] == 1 {
		g.kinds = append(g.kinds, kind)
	}
	return ticket.ID, t, nil
}

// giveUp takes one out whose context has ended, and words it; nil: it is no
// longer in.
func (g *AdmissionQueue) giveUp(ctx context.Context, id string, t *waiter, tenant string, began time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.queue.Cancel(id) {
		return nil
	}
	g.gone(id, t)
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		g.metrics.shed.WithLabelValues(shedGone).Inc()
		return fault.Wrap(fault.CallCancelled, ctx.Err(), "create that waited for its turn")
	}
	g.metrics.shed.WithLabelValues(shedTimeUp).Inc()
	return scheduler.Busy(g.queue.Wait(tenant, t.kind), shedTimeUp, "its time was up after %s of waiting for its turn, with %d creates under way", time.Since(began).Round(time.Millisecond), g.under)
}

// gone forgets one who waited.
func (g *AdmissionQueue) gone(id string, t *waiter) {
	delete(g.turns, id)
	if g.waiting[t.kind]--; g.waiting[t.kind] == 0 {
		delete(g.waiting, t.kind)
		g.kinds = slices.DeleteFunc(g.kinds, func(k string) bool { return k == t.kind })
	}
}

func (g *AdmissionQueue) leave(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.under -= n
	g.next(time.Now())
}

// next calls those whose turn it is.
func (g *AdmissionQueue) next(now time.Time) {
	for len(g.kinds) > 0 && g.under < g.queue.InFlight() {
		kind := g.kinds[0]
		g.kinds = append(g.kinds[1:], kind)
		ticket, ok, late := g.queue.Pop(kind, now)
		for _, l := range late {
			g.metrics.shed.WithLabelValues(scheduler.ShedLate).Inc()
			g.call(l.ID, scheduler.Busy(g.queue.Wait(l.Tenant, kind), scheduler.ShedLate, "its turn came with too little of its time left"))
		}
		if ok {
			g.under += g.turns[ticket.ID].n
			g.call(ticket.ID, nil)
		}
	}
}

func (g *AdmissionQueue) call(id string, said error) {
	t := g.turns[id]
	g.gone(id, t)
	t.said <- said
}

// Reconfigure makes the gate go by other bounds from now on. Who waits stays.
func (g *AdmissionQueue) Reconfigure(c scheduler.QueueConfig) error {
	q, err := scheduler.NewQueue(c)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue.Adopt(q)
	g.next(time.Now())
	return nil
}
