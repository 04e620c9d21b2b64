package console_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
)

func TestResponsesAreInertAndRequestsCarryOnlyTheKey(t *testing.T) {
	r, requests := newRig(t), make(chan *http.Request, 1)
	page := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		for name, value := range map[string]string{"Content-Type": "text/html", "Content-Disposition": "inline", "Content-Security-Policy": "default-src *", "Set-Cookie": "a=b", "Cache-Control": "public"} {
			w.Header().Set(name, value)
		}
		_, _ = io.WriteString(w, "<script></script>")
	})
	cloud := httptest.NewServer(page)
	defer cloud.Close()
	r.mux.Handle("/api/page", page)
	r.cfg.Console.CloudURL = cloud.URL
	b := r.browser().Login("key", operatorKey)
	for _, prefix := range []string{"/ui/api/master", "/ui/api/cloud"} {
		for query, want := range map[string]string{
			"": "attachment", "&path=/a/b.html": "attachment; filename=b.html", "&path=/&archive=true": "attachment; filename=root.tar",
			"&filename=a%0d%0aX:%22": "attachment; filename*=utf-8''a%0D%0AX%3A%22",
		} {
			h := b.Expect(200, "GET "+prefix+"/api/page?proof="+b.Proof+query, "", "Idempotency-Key", "once").Header
			if strings.Join(h.Values("Content-Disposition"), "|") != want || len(h.Values("Content-Security-Policy")) != 1 || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") ||
				h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Set-Cookie") != "" || h.Get("Cache-Control") != "no-store" {
				t.Errorf("%s %s: %v", prefix, query, h)
			}
			got := <-requests
			if h := got.Header; h.Get("X-API-KEY") != operatorKey || h.Get("Idempotency-Key") != "once" || h.Get("Cookie")+h.Get("X-Paddock-Proof") != "" || got.URL.Query().Has("proof") {
				t.Errorf("%s received %s with %v", prefix, got.URL, h)
			}
		}
	}
	cloud.Close()
	b.Expect(503, "GET /ui/api/cloud/api/page", "")
}

func TestStreamsFlowUntilLogoutOrShutdown(t *testing.T) {
	r, ended := newRig(t), make(chan struct{}, 1)
	events := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "first")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		ended <- struct{}{}
	})
	cloud := httptest.NewServer(events)
	defer cloud.Close()
	r.mux.Handle("/api/events", events)
	r.cfg.Console.CloudURL = cloud.URL
	for _, prefix := range []string{"/ui/api/master", "/ui/api/cloud"} {
		anonymous, stop := r.start()
		for _, end := range []string{"logout", "shutdown"} {
			b := anonymous.Login("key", operatorKey)
			_, _, stream := b.Open("GET "+prefix+"/api/events", "")
			_, err := io.ReadFull(stream, make([]byte, len("first")))
			must(t, err)
			if end == "logout" {
				b.Expect(204, logout, "")
			} else {
				stop()
			}
			testkit.Receive(t, "the end of a stream at "+end, ended)
		}
	}
}
