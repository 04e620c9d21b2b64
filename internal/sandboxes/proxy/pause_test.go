package proxy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// oneSandbox is a master with one sandbox. It sends no change events.
type oneSandbox struct {
	Source
	mu      sync.Mutex
	route   roleapi.Route
	lookups int
}

func (s *oneSandbox) Route(context.Context, string) (roleapi.Route, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lookups++
	return s.route, nil
}

func (s *oneSandbox) Wake(context.Context, string) (roleapi.Route, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.route.Status, s.route.Generation = "RUNNING", 2
	return s.route, nil
}

func (s *oneSandbox) set(status string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.route.Status = status
}

func proxyOf(route roleapi.Route) (*Proxy, *oneSandbox) {
	route.Generation, route.HostIP = 1, "127.0.0.1"
	source, cfg := &oneSandbox{route: route}, config.Default()
	cfg.Proxy.Domain = "test"
	return New(Deps{Config: cfg, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(), Source: source}), source
}

func post(p *Proxy, port, guestToken string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://"+port+"-i0123456789abcdef01234567.test/", strings.NewReader("body"))
	r.Header.Set(headerGuestToken, guestToken)
	p.ServeHTTP(w, r)
	return w
}

func TestRequestRacesWithPause(t *testing.T) {
	for _, tc := range []struct {
		name, status   string
		e2b, delivered bool
		want           int
	}{
		{"is sent after the resume", "PAUSING", true, false, http.StatusOK},
		{"also for a native sandbox", "PAUSED", false, false, http.StatusOK},
		{"also if another request resumes it", "RESUMING", true, false, http.StatusOK},
		{"is not sent twice", "PAUSING", true, true, http.StatusServiceUnavailable},
		{"unless the port is closed", "RUNNING", true, false, http.StatusBadGateway},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p, source := proxyOf(roleapi.Route{Status: "RUNNING", AutoResume: true, E2B: tc.e2b})
			app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				if tc.delivered {
					panic(http.ErrAbortHandler)
				}
				_, _ = w.Write(body)
			}))
			defer app.Close()
			defer p.http1.CloseIdleConnections()
			p.http1.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
				if hopOf(ctx).route.Generation == 1 {
					if source.set(tc.status); !tc.delivered {
						return nil, syscall.ECONNREFUSED
					}
				} else if tc.delivered {
					t.Error("the request was repeated")
				}
				return new(net.Dialer).DialContext(ctx, network, app.Listener.Addr().String())
			}
			if w := post(p, "80", ""); w.Code != tc.want || w.Code == http.StatusOK && w.Body.String() != "body" {
				t.Errorf("%d %s, want %d", w.Code, w.Body, tc.want)
			}
		})
	}
}

func TestOnlyATokenBypassesTheCachedRouteOfAPausedSandbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sum := sha256.Sum256([]byte("token"))
		p, source := proxyOf(roleapi.Route{Status: "PAUSED", E2B: true, AccessSHA256: hex.EncodeToString(sum[:])})
		lookups := func(port, token string) int {
			before := source.lookups
			for range 10 {
				post(p, port, token)
			}
			return source.lookups - before
		}
		if n := lookups("80", "") + lookups("49983", "wrong"); n != 1 {
			t.Errorf("%d lookups for requests without a token", n)
		}
		if n := lookups("49983", "token"); n != 10 {
			t.Errorf("%d lookups for 10 requests with the token", n)
		}
		<-time.After(time.Second)
		if n := lookups("80", ""); n != 1 {
			t.Errorf("%d lookups a second later", n)
		}
	})
}

// fedSandbox reports a change of its sandbox for each ID that it receives.
type fedSandbox struct {
	*oneSandbox
	changes chan string
}

func (s fedSandbox) RouteEvents(ctx context.Context, _ string, _ int64, _ time.Duration) (roleapi.RouteEvents, error) {
	select {
	case id := <-s.changes:
		return roleapi.RouteEvents{SandboxIDs: []string{id}}, nil
	case <-ctx.Done():
		return roleapi.RouteEvents{}, ctx.Err()
	}
}

// A user's next request can arrive before the event of a resume or rollback does.
func TestRouteIsCurrentAfterATransition(t *testing.T) {
	for status, polled := range map[string]bool{"PAUSED": false, "RESUMING": true, "ROLLING_BACK": true} {
		synctest.Test(t, func(t *testing.T) {
			source := fedSandbox{&oneSandbox{route: roleapi.Route{Status: "RUNNING"}}, make(chan string)}
			routes := newRouteCache(source, slog.New(slog.DiscardHandler))
			go routes.watch(t.Context())
			want := func(status string) {
				t.Helper()
				if route, err := routes.getOrStale(t.Context(), "id"); err != nil || route.Status != status {
					t.Errorf("%s, %v; want %s", route.Status, err, status)
				}
			}
			want("RUNNING")
			source.set(status)
			source.changes <- "id"
			if synctest.Wait(); polled {
				want(status)
			}
			source.set("RUNNING")
			want("RUNNING")
		})
	}
}

func TestRefusedRequestWakesNothing(t *testing.T) {
	sum := sha256.Sum256([]byte("token"))
	for port, want := range map[string]int{"9000": http.StatusForbidden, "49983": http.StatusUnauthorized} {
		p, source := proxyOf(roleapi.Route{Status: "PAUSED", AutoResume: true, Ports: []int32{8000}, AccessSHA256: hex.EncodeToString(sum[:])})
		if w := post(p, port, "wrong"); w.Code != want || source.route.Status != "PAUSED" {
			t.Errorf("port %s: status %d, and the sandbox is %s; want %d and no wake-up", port, w.Code, source.route.Status, want)
		}
	}
}
