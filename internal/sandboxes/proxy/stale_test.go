package proxy

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// failingSource has a running sandbox for every ID, and a feed without changes.
type failingSource struct {
	Source
	mu      sync.Mutex
	failure func(context.Context) error // of every call; nil: none
	resets  bool                        // the feed resets at each poll
	calls   int
}

func (s *failingSource) fail(f func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = f
}

func (s *failingSource) call(ctx context.Context) error {
	s.mu.Lock()
	failure := s.failure
	s.calls++
	s.mu.Unlock()
	if failure == nil {
		return nil
	}
	return failure(ctx)
}

func (s *failingSource) takeCalls() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, s.calls = s.calls, 0
	return n
}

func (s *failingSource) Route(ctx context.Context, id string) (roleapi.Route, error) {
	return roleapi.Route{SandboxID: id, Status: "RUNNING"}, s.call(ctx)
}

func (s *failingSource) RouteEvents(ctx context.Context, feed string, _ int64, wait time.Duration) (roleapi.RouteEvents, error) {
	events := roleapi.RouteEvents{Feed: "f", Reset: feed == "" || s.resets}
	if events.Reset {
		wait = time.Millisecond
	}
	return events, errors.Join(backoff.Sleep(ctx, wait), s.call(ctx))
}

func watched(t *testing.T, source Source) *routeCache {
	r := newRouteCache(source, slog.New(slog.DiscardHandler))
	go r.watch(t.Context())
	<-time.After(time.Second)
	return r
}

func refused(context.Context) error { return fault.New(fault.PeerUnavailable, "master") }

func TestKnownRoutesOutlastAnOutage(t *testing.T) {
	for name, outage := range map[string]func(context.Context) error{
		"no master":       refused,
		"no database":     func(context.Context) error { return fault.New(fault.StoreUnavailable, "database") },
		"a frozen master": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		synctest.Test(t, func(t *testing.T) {
			source := &failingSource{}
			r := watched(t, source)
			serves := func(id string) bool { _, err := r.getOrStale(t.Context(), id); return err == nil }
			for _, id := range []string{"known", "changed", "doubted"} {
				serves(id)
			}
			<-time.After(3 * staleLimit) // the feed confirms idle routes
			r.invalidate([]string{"changed"}, false)
			source.fail(outage)
			r.doubt("doubted") // after a failed connection to the sandbox
			<-time.After(time.Minute)
			if !serves("known") || !serves("doubted") || serves("changed") || serves("unknown") || r.isConfirmed("known") {
				t.Errorf("%s: wrong routes are served", name)
			}
			source.takeCalls()
			began := time.Now()
			for range 1000 {
				if !serves("known") {
					t.Fatalf("%s: the route was dropped", name)
				}
			}
			if synctest.Wait(); time.Since(began) > 0 || source.takeCalls() > 2 {
				t.Errorf("%s: requests wait for lookups, or flood the master", name)
			}
			if <-time.After(staleLimit); serves("known") {
				t.Errorf("%s: the route is served beyond the limit", name)
			}
			source.fail(nil)
			if <-time.After(time.Minute); !serves("known") || !r.isConfirmed("known") {
				t.Errorf("%s: the route did not return", name)
			}
		})
	}
}

func TestARefusedRouteIsNoFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &failingSource{}
		r := watched(t, source)
		_, _ = r.getOrStale(t.Context(), "s")
		r.invalidate(nil, true) // as after a revocation
		for _, failure := range []func(context.Context) error{func(context.Context) error { return fault.HostRevoked }, refused} {
			source.fail(failure)
			if _, err := r.getOrStale(t.Context(), "s"); err == nil {
				t.Error("the route of a revoked host is served")
			}
		}
	})
}

func TestAFeedThatAlwaysResetsIsPolledSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &failingSource{resets: true}
		r := watched(t, source)
		<-time.After(10 * time.Second)
		if n := source.takeCalls(); n > 15 || r.isConfirmed("s") {
			t.Errorf("%d polls; routes are confirmed: %v", n, r.isConfirmed("s"))
		}
	})
}

// The masters are cut off, but the poll of the feed has not timed out yet.
func TestAFallbackIsNotConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &failingSource{}
		r := watched(t, source)
		_, _ = r.getOrStale(t.Context(), "s")
		<-time.After(2*routeTTL + time.Second)
		if ids := r.worthFetching([]string{"s", "unknown"}); len(ids) != 1 {
			t.Errorf("after a change, %q would be looked up again", ids)
		}
		source.fail(refused)
		if _, err := r.getOrStale(t.Context(), "s"); err != nil || r.isConfirmed("s") {
			t.Errorf("the route counts as confirmed: %v", err)
		}
	})
}
