package serve

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	checkTimeout = 3 * time.Second
	checkTTL     = 250 * time.Millisecond // bounds the load that anonymous callers can cause

	// A load balancer may need this many failed health checks to stop using a replica.
	checksToLeave = 3
	maxDrainDelay = 6 * time.Second
	// maxProbeGap is the longest time between two requests that still counts as a periodic health check.
	maxProbeGap = 15 * time.Second
)

// Readiness tells load balancers whether a role should get requests. The zero value is ready until it
// drains. It is safe for concurrent use.
type Readiness struct {
	// Check, if not nil, returns why the role cannot serve.
	Check func(context.Context) error

	mu        sync.Mutex
	draining  bool
	probes    []time.Time   // the latest requests, oldest first
	checking  chan struct{} // not nil while Check runs
	checkedAt time.Time
	failed    bool // the result of the last Check
}

// ReadyResponse is the body of a successful readiness check.
type ReadyResponse struct {
	Status string `json:"status"` // always "ok"
}

// IsReadyRequest reports whether r asks for the readiness route.
func IsReadyRequest(r *http.Request) bool {
	return r.URL.Path == apicall.PathReady && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// Wrap adds the readiness route to next.
func (rd *Readiness) Wrap(next http.Handler) http.Handler { return rd.WrapIf(IsReadyRequest, next) }

// WrapIf is Wrap for a handler on which only some requests for that path are health checks.
func (rd *Readiness) WrapIf(isCheck func(*http.Request) bool, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isCheck(r) {
			rd.ServeHTTP(w, r)
			return
		}
		if rd.isDraining() && r.Header.Get("Upgrade") == "" {
			w.Header().Set("Connection", "close") // a TCP load balancer can only move new connections
		}
		next.ServeHTTP(w, r)
	})
}

// ServeHTTP serves the route. It needs no credential, so its response has no cause.
func (rd *Readiness) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	rd.recordProbe()
	if done := rd.refresh(); done != nil {
		<-done
	}
	w.Header().Set("Cache-Control", "no-store")
	if rd.isDraining() || rd.isFailing() {
		WriteError(w, r, &fault.Error{Code: fault.PeerUnavailable, Message: "this replica is not ready", Remedy: "use another replica; this one's log has the cause"})
		return
	}
	WriteJSON(w, http.StatusOK, ReadyResponse{Status: "ok"})
}

// refresh starts a check unless the last result is recent. It returns a channel that is closed when
// the check in progress ends, or nil if there is none.
func (rd *Readiness) refresh() <-chan struct{} {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if rd.Check == nil || rd.checking != nil || time.Since(rd.checkedAt) < checkTTL {
		return rd.checking
	}
	done := make(chan struct{})
	rd.checking = done
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
		defer cancel()
		err := rd.Check(ctx)
		rd.mu.Lock()
		defer rd.mu.Unlock()
		rd.checking, rd.checkedAt, rd.failed = nil, time.Now(), err != nil
	}()
	return done
}

func (rd *Readiness) isDraining() bool {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.draining
}

func (rd *Readiness) isFailing() bool {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	return rd.failed
}

func (rd *Readiness) recordProbe() {
	const kept = 8
	rd.mu.Lock()
	defer rd.mu.Unlock()
	rd.probes = append(rd.probes[max(0, len(rd.probes)-kept+1):], time.Now())
}

// Drain makes the role unready for good. If something checks the route periodically, Drain returns
// once that has had time to notice. Otherwise it returns at once.
func (rd *Readiness) Drain(ctx context.Context) {
	rd.mu.Lock()
	rd.draining = true
	delay := drainDelay(rd.probes, time.Now())
	rd.mu.Unlock()
	_ = backoff.Sleep(ctx, delay) // the caller stops either way
}

// drainDelay estimates the interval of the health checks from their times. With several load balancers
// the gaps are shorter than the interval, so it uses the longest.
func drainDelay(probes []time.Time, now time.Time) time.Duration {
	var interval time.Duration
	for i := 1; i < len(probes); i++ {
		if gap := probes[i].Sub(probes[i-1]); gap <= maxProbeGap {
			interval = max(interval, gap)
		}
	}
	if interval == 0 || now.Sub(probes[len(probes)-1]) > 2*interval {
		return 0
	}
	return min(checksToLeave*interval, maxDrainDelay)
}
