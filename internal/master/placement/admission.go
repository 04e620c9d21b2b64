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
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// MaxBatchCalls is the number of hosts that a batch calls at once.
const MaxBatchCalls = 64

// AdmissionQueue throttles creates: it limits how many are in flight and queues the rest. Tenants
// of an instance type get weighted shares, and instance types take turns. A create that finishes
// admits the next; there is no polling.
type AdmissionQueue struct {
	mu       sync.Mutex
	queue    *scheduler.Queue
	waiters  map[string]*waiter // by ticket ID
	waiting  map[string]int     // number of waiters by instance type
	kinds    []string           // instance types with waiters, in round-robin order
	inFlight int
	tickets  uint64

	metrics admissionMetrics
}

// waiter is a queued request.
type waiter struct {
	n      int
	kind   string
	result chan error // It receives nil when the request is admitted.
}

type admissionMetrics struct {
	waiting, inFlight prometheus.GaugeFunc
	shed              *prometheus.CounterVec
	wait              prometheus.Histogram
}

// These are the reasons for shedding a create, in addition to those of the scheduler's queue.
const (
	shedTimeUp = "time_up" // its deadline passed
	shedGone   = "gone"    // its caller disconnected
)

// NewAdmissionQueue returns an empty queue with the limits of c.
func NewAdmissionQueue(c scheduler.QueueConfig) (*AdmissionQueue, error) {
	q, err := scheduler.NewQueue(c)
	if err != nil {
		return nil, err
	}
	g := &AdmissionQueue{queue: q, waiters: map[string]*waiter{}, waiting: map[string]int{}}
	count := func(of func() int) func() float64 {
		return func() float64 {
			g.mu.Lock()
			defer g.mu.Unlock()
			return float64(of())
		}
	}
	g.metrics = admissionMetrics{
		waiting: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "paddock_create_queue_waiting", Help: "Creates waiting for admission in this master.",
		}, count(func() int { return g.queue.Len() })),
		inFlight: prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "paddock_create_queue_in_flight", Help: "Creates in flight in this master.",
		}, count(func() int { return g.inFlight })),
		shed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_create_queue_shed_total", Help: "Creates that were shed before they started, by reason.",
		}, []string{"reason"}),
		wait: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "paddock_create_queue_wait_seconds", Help: "Time that admitted creates spent in the queue.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9),
		}),
	}
	return g, nil
}

// Collectors returns the metrics of the queue.
func (g *AdmissionQueue) Collectors() []prometheus.Collector {
	return []prometheus.Collector{g.metrics.waiting, g.metrics.inFlight, g.metrics.shed, g.metrics.wait}
}

// Shed counts a create that is rejected before it reaches the queue, and returns its error.
func (g *AdmissionQueue) Shed(reason, format string, args ...any) error {
	g.metrics.shed.WithLabelValues(reason).Inc()
	return scheduler.Busy(0, reason, format, args...)
}

// Counts returns the number of waiting requests, the length of the scheduler's queue,
// which must be the same, and the number of creates in flight.
func (g *AdmissionQueue) Counts() (waiting, queued, inFlight int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiters), g.queue.Len(), g.inFlight
}

// Admit waits for the admission of n creates; see AdmissionQueue.Admit.
func (pl *Placer) Admit(ctx context.Context, tenant, kind string, n int) (leave func(), err error) {
	return pl.Admission.Admit(ctx, tenant, pl.QueueKey(kind), n)
}

// QueueKey returns the queue of an instance type. Unknown types share one queue; otherwise a caller
// could gain turns by inventing types.
func (pl *Placer) QueueKey(kind string) string {
	if pl.Fleet.HasInstanceType(kind) {
		return kind
	}
	return ""
}

// Admit blocks until n creates may start; the caller must call leave when they finish. It fails
// with a *scheduler.BusyError if the queue is full or the deadline is too near.
//
// A batch is admitted together and costs its tenant n, but occupies at most MaxBatchCalls places,
// so that a large batch does not block all other creates.
func (g *AdmissionQueue) Admit(ctx context.Context, tenant, kind string, n int) (leave func(), err error) {
	start := time.Now()
	places := min(max(1, n), MaxBatchCalls)
	id, t, err := g.enqueue(ctx, tenant, kind, max(1, n), places, start)
	if err != nil {
		return nil, err
	}
	if t != nil {
		select {
		case err = <-t.result:
		case <-ctx.Done():
			if err = g.cancel(ctx, id, t, tenant, start); err == nil {
				err = <-t.result // The request was dequeued at the same moment.
			}
		}
		if err != nil {
			return nil, err
		}
	}
	g.metrics.wait.Observe(time.Since(start).Seconds())
	return sync.OnceFunc(func() { g.leave(places) }), nil
}

// enqueue admits a create at once, returning no waiter, or queues it.
func (g *AdmissionQueue) enqueue(ctx context.Context, tenant, kind string, n, places int, now time.Time) (id string, t *waiter, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.queue.Len() == 0 && g.inFlight < g.queue.InFlight() && ctx.Err() == nil {
		g.inFlight += places
		return "", nil, nil
	}
	g.tickets++
	ticket := scheduler.QueueEntry{ID: strconv.FormatUint(g.tickets, 10), Tenant: tenant, InstanceType: kind, Cost: float64(n)}
	ticket.Deadline, _ = ctx.Deadline()
	if err := g.queue.Push(ticket, now); err != nil {
		if busy, ok := errors.AsType[*scheduler.BusyError](err); ok {
			g.metrics.shed.WithLabelValues(busy.Reason).Inc()
		}
		return "", nil, err
	}
	t = &waiter{n: places, kind: kind, result: make(chan error, 1)}
	g.waiters[ticket.ID] = t
	g.waiting[kind]++
	if g.waiting[kind] == 1 {
		g.kinds = append(g.kinds, kind)
	}
	return ticket.ID, t, nil
}

// cancel removes a waiter whose context has ended and returns its error, or nil if it was already
// dequeued.
func (g *AdmissionQueue) cancel(ctx context.Context, id string, t *waiter, tenant string, start time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.queue.Cancel(id) {
		return nil
	}
	g.remove(id, t)
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		g.metrics.shed.WithLabelValues(shedGone).Inc()
		return fault.Wrap(fault.Cancelled, ctx.Err(), "create canceled while waiting for admission")
	}
	g.metrics.shed.WithLabelValues(shedTimeUp).Inc()
	return scheduler.Busy(g.queue.Wait(tenant, t.kind), shedTimeUp,
		"timed out after waiting %s for admission, with %d creates in flight", time.Since(start).Round(time.Millisecond), g.inFlight)
}

func (g *AdmissionQueue) remove(id string, t *waiter) {
	delete(g.waiters, id)
	g.waiting[t.kind]--
	if g.waiting[t.kind] == 0 {
		delete(g.waiting, t.kind)
		g.kinds = slices.DeleteFunc(g.kinds, func(k string) bool { return k == t.kind })
	}
}

func (g *AdmissionQueue) leave(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight -= n
	g.dispatch(time.Now())
}

// dispatch admits waiters while there is capacity.
func (g *AdmissionQueue) dispatch(now time.Time) {
	for len(g.kinds) > 0 && g.inFlight < g.queue.InFlight() {
		kind := g.kinds[0]
		g.kinds = append(g.kinds[1:], kind)
		ticket, ok, late := g.queue.Pop(kind, now)
		for _, l := range late {
			g.metrics.shed.WithLabelValues(scheduler.ShedLate).Inc()
			g.wake(l.ID, scheduler.Busy(g.queue.Wait(l.Tenant, kind), scheduler.ShedLate,
				"too little time was left for the create when it was admitted"))
		}
		if ok {
			g.inFlight += g.waiters[ticket.ID].n
			g.wake(ticket.ID, nil)
		}
	}
}

func (g *AdmissionQueue) wake(id string, result error) {
	t := g.waiters[id]
	g.remove(id, t)
	t.result <- result
}

// Reconfigure changes the limits. Waiters keep their places.
func (g *AdmissionQueue) Reconfigure(c scheduler.QueueConfig) error {
	q, err := scheduler.NewQueue(c)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queue.Reconfigure(q)
	g.dispatch(time.Now())
	return nil
}
