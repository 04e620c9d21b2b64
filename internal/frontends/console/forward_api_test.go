package console_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/frontends/console"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestTheWorkspaceAPIIsForwardedOnlyWithACredential(t *testing.T) {
	received, ended := make(chan http.Header, 16), make(chan struct{}, 1)
	cloud := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received <- r.Header
		if r.URL.Path == "/api/v1/events" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
			ended <- struct{}{}
		}
	}))
	defer cloud.Close()
	var address atomic.Value
	address.Store("")
	f := console.NewAPIForwarder(console.Deps{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()}, http.NotFoundHandler(), func() string { return address.Load().(string) })
	front := httptest.NewServer(f)
	t.Cleanup(front.Close)
	expect := func(status int, path, authorization string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, front.URL+path, nil)
		must(t, err)
		r.Header = http.Header{"Authorization": {authorization}, "Cookie": {"a=b"}, "X-Ora-User-Token": {"user"}}
		resp, err := front.Client().Do(r)
		must(t, err)
		t.Cleanup(func() { _ = resp.Body.Close() })
		if resp.StatusCode != status || (len(received) > 0) != (status == http.StatusOK) {
			t.Fatalf("%s with %q: status %d, want %d; %d forwarded", path, authorization, resp.StatusCode, status, len(received))
		}
	}
	expect(400, "/api/v1/tenants", "Bearer key")
	address.Store(cloud.URL)
	for _, none := range []string{"", "Bearer ", "Basic a2V5"} {
		expect(401, "/api/v1/tenants", none)
	}
	for _, path := range []string{"/metrics", "/api/v1/../../metrics", "/api/v1/%2e%2e/%2e%2e/metrics"} {
		expect(404, path, "Bearer key")
	}
	expect(200, "/api/v1/events", "Bearer key")
	if h := <-received; h.Get("X-API-KEY") != "key" || h.Get("Cookie")+h.Get("X-Ora-User-Token") != "" {
		t.Errorf("the cloud role received %v", h)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	must(t, f.Run(stopped))
	testkit.Receive(t, "the end of the stream", ended)
}
