package serve_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/serve"
)

func askReady(rd *serve.Readiness, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	rd.Wrap(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

func TestReadinessFollowsItsCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks atomic.Int64
		var result func(context.Context) error
		rd := &serve.Readiness{Check: func(ctx context.Context) error { checks.Add(1); return result(ctx) }}
		for i, step := range []struct {
			check func(context.Context) error
			want  int
		}{
			{func(context.Context) error { return errors.New("db.internal refused") }, 503},
			{func(context.Context) error { return nil }, 200},
			{func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, 503},
		} {
			result = step.check
			for range 20 {
				go func() {
					if w := askReady(rd, "/ready"); w.Code != step.want || strings.Contains(w.Body.String(), "db.internal") {
						t.Errorf("step %d: %d %s", i, w.Code, w.Body)
					}
				}()
			}
			<-time.After(time.Minute)
			synctest.Wait() // unlike the timer, this orders the check before the next write of result
			if n := checks.Swap(0); n != 1 {
				t.Errorf("step %d: %d checks", i, n)
			}
		}
	})
}

func TestDrainWaitsOnlyForPeriodicChecks(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		pauses []time.Duration // after each check
		want   time.Duration
	}{
		"no checks":           {nil, 0},
		"one check":           {[]time.Duration{0}, 0},
		"each second":         {[]time.Duration{s, s, s}, 3 * s},
		"two balancers":       {[]time.Duration{s / 10, s, s / 10, 0}, 3 * s},
		"slow checks":         {[]time.Duration{10 * s, s}, 6 * s},
		"checks that stopped": {[]time.Duration{s, s, 10 * s}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			rd := &serve.Readiness{}
			for _, pause := range c.pauses {
				askReady(rd, "/ready")
				<-time.After(pause)
			}
			began := time.Now()
			if rd.Drain(t.Context()); time.Since(began) != c.want {
				t.Errorf("%s: waited %s, want %s", name, time.Since(began), c.want)
			}
			if ready, other := askReady(rd, "/ready"), askReady(rd, "/other"); ready.Code != 503 || other.Code != 404 || other.Header().Get("Connection") != "close" {
				t.Errorf("%s: while draining: %d, and %d %v", name, ready.Code, other.Code, other.Header())
			}
		})
	}
}

func TestClientAddressBehindBalancers(t *testing.T) {
	trusted := serve.Balancers{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fd00::/8")}
	for _, c := range []struct {
		peer      string
		forwarded []string
		want      string
	}{
		{"192.0.2.1:5", []string{"198.51.100.1"}, "192.0.2.1:5"},
		{"10.0.0.1:5", nil, "10.0.0.1:5"},
		{"10.0.0.1:5", []string{"198.51.100.1, 192.0.2.7"}, "192.0.2.7:0"},
		{"10.0.0.1:5", []string{"198.51.100.1", "192.0.2.7:4711, 10.0.0.2"}, "192.0.2.7:0"},
		{"[::ffff:10.0.0.1]:5", []string{"[2001:db8::1]:80"}, "[2001:db8::1]:0"},
		{"[fd00::1]:5", []string{"10.0.0.9"}, "10.0.0.9:0"},
		{"10.0.0.1:5", []string{"192.0.2.7, unknown"}, "10.0.0.1:5"},
		{"10.0.0.1:5", []string{",,"}, "10.0.0.1:5"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr, r.Header["X-Forwarded-For"] = c.peer, c.forwarded
		var got string
		trusted.WithClientAddress(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.RemoteAddr })).ServeHTTP(nil, r)
		if got != c.want {
			t.Errorf("%s with %q: got %s, want %s", c.peer, c.forwarded, got, c.want)
		}
	}
}
