package proxy_test

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/proxy"
)

// unwatchedProxy returns a proxy without a change feed, for a sandbox on this machine that serves h. host
// is the name of that port.
func unwatchedProxy(t *testing.T, hostPort int, h http.HandlerFunc) (p *proxy.Proxy, host string) {
	back := httptest.NewServer(h)
	t.Cleanup(back.Close)
	c, master := config.Default(), newFakeMaster()
	c.Auth.HostToken, c.TrustedBalancers = hostToken, []string{"10.0.0.0/24", "10.0.1.1"}
	master.set(roleapi.Route{SandboxID: sandboxID, Status: "RUNNING", Generation: 1, HostID: "a", HostIP: "127.0.0.1", HostPort: hostPort, SandboxIP: "127.0.0.1"})
	p = proxy.New(proxy.Deps{Config: c, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(), Source: master})
	return p, fmt.Sprintf("%d-%s.localhost", back.Listener.Addr().(*net.TCPAddr).Port, sandboxID)
}

func TestOnlyTrustedForwardingHeadersAreKept(t *testing.T) {
	p, host := unwatchedProxy(t, 0, func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "Forwarded"} {
			fmt.Fprint(w, r.Header.Values(name))
		}
	})
	for peer, want := range map[string]string{
		"10.0.0.5": "[192.0.2.7, 10.0.0.5][https][app.example][for=192.0.2.7]",
		"10.0.1.1": "[192.0.2.7, 10.0.1.1][https][app.example][for=192.0.2.7]",
		"10.0.1.2": "[10.0.1.2][http][" + host + "][]",
	} {
		r, w := httptest.NewRequest(http.MethodGet, "http://"+host+"/", nil), httptest.NewRecorder()
		r.RemoteAddr = peer + ":1234"
		r.Header = http.Header{"X-Forwarded-For": {"192.0.2.7"}, "X-Forwarded-Proto": {"https"}, "X-Forwarded-Host": {"app.example"}, "Forwarded": {"for=192.0.2.7"}}
		if p.ServeHTTP(w, r); w.Body.String() != want {
			t.Errorf("from %s: got %s, want %s", peer, w.Body, want)
		}
	}
}

func TestTheHostChecksAnUnconfirmedRoute(t *testing.T) {
	f := newFakeHost(t)
	f.generation.Store(2)
	p, host := unwatchedProxy(t, f.port, func(http.ResponseWriter, *http.Request) { t.Error("the request reached the address's new owner") })
	w := httptest.NewRecorder()
	if p.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://"+host+"/", nil)); w.Header().Get("X-Paddock-Code") != "sandbox_not_ready" {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestASandboxKeepsItsOwnReadyPath(t *testing.T) {
	p, sandbox := unwatchedProxy(t, 0, nil)
	for host, want := range map[string]bool{"10.0.0.1:3002": true, "proxy-0.internal": true, "1-proxy.internal": true, "": true, "localhost": true, sandbox: false} {
		r := httptest.NewRequest(http.MethodGet, "/ready", nil)
		if r.Host = host; p.IsHealthCheck(r) != want {
			t.Errorf("host %q: health check: %v", host, !want)
		}
		if r.Header.Set("E2b-Sandbox-Id", sandboxID); p.IsHealthCheck(r) {
			t.Errorf("host %q: a request with routing headers is a health check", host)
		}
	}
}
