package proxy_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/proxy"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const sandboxID = "i0123456789abcdef01234567"

// fakeMaster serves the routes that a test sets.
type fakeMaster struct {
	mu          sync.Mutex
	routes      map[string]roleapi.Route
	lookups     int
	woken       int
	used        map[string]int
	unavailable bool
	events      chan []string
	next        int64
}

func newFakeMaster() *fakeMaster {
	return &fakeMaster{routes: map[string]roleapi.Route{}, used: map[string]int{}, events: make(chan []string, 16)}
}

func (b *fakeMaster) set(r roleapi.Route) {
	b.mu.Lock()
	b.routes[r.SandboxID] = r
	b.mu.Unlock()
	b.events <- []string{r.SandboxID}
}

var errUnavailable = fault.New(fault.PeerUnavailable, "the master is unavailable")

func (b *fakeMaster) Route(_ context.Context, id string) (roleapi.Route, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lookups++
	if b.unavailable {
		return roleapi.Route{}, errUnavailable
	}
	r, ok := b.routes[id]
	if !ok {
		return r, fault.New(fault.SandboxNotFound, "sandbox %s", id)
	}
	return r, nil
}

func (b *fakeMaster) RouteEvents(ctx context.Context, feed string, _ int64, _ time.Duration) (roleapi.RouteEvents, error) {
	if feed == "" {
		return roleapi.RouteEvents{Feed: "f", Reset: true}, nil
	}
	select {
	case ids := <-b.events:
		b.next++
		return roleapi.RouteEvents{Feed: "f", Next: b.next, SandboxIDs: ids}, nil
	case <-ctx.Done():
		return roleapi.RouteEvents{}, ctx.Err()
	}
}

func (b *fakeMaster) Wake(_ context.Context, id string) (roleapi.Route, error) {
	b.mu.Lock()
	r := b.routes[id]
	if r.Status == "RUNNING" {
		b.mu.Unlock()
		return r, nil
	}
	b.woken++
	r.Status, r.Generation, r.SandboxIP = "RUNNING", r.Generation+1, "127.0.0.1"
	b.routes[id] = r
	b.mu.Unlock()
	b.set(r)
	return r, nil
}

func (b *fakeMaster) Activity(_ context.Context, r roleapi.ActivityRequest) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range r.Seen {
		b.used[s.SandboxID]++
	}
	return nil
}

func (b *fakeMaster) GuestToken(context.Context, string, string) (string, error) {
	return "", errUnavailable
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fixture is a proxy with a fake master and one sandbox.
type fixture struct {
	t      *testing.T
	master *fakeMaster
	front  *httptest.Server
	port   int
}

func newFixture(t *testing.T, h http.Handler, change ...func(*config.Proxy)) *fixture {
	t.Helper()
	return newFixtureWithTLS(t, nil, h, change...)
}

func newFixtureWithTLS(t *testing.T, keyring *mtls.Keyring, h http.Handler, change ...func(*config.Proxy)) *fixture {
	t.Helper()
	back := httptest.NewUnstartedServer(h)
	back.Config.Protocols = new(http.Protocols)
	back.Config.Protocols.SetHTTP1(true)
	back.Config.Protocols.SetUnencryptedHTTP2(true)
	back.Start()
	t.Cleanup(back.Close)
	w := &fixture{t: t, master: newFakeMaster(), port: back.Listener.Addr().(*net.TCPAddr).Port}
	c := config.Default()
	c.Auth.HostToken = hostToken
	for _, f := range change {
		f(&c.Proxy)
	}
	p := proxy.New(proxy.Deps{Config: c, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(), Source: w.master, TLS: keyring})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	w.front = httptest.NewUnstartedServer(p)
	w.front.Config.Protocols = back.Config.Protocols
	w.front.Start()
	t.Cleanup(func() {
		w.front.CloseClientConnections()
		w.front.Close()
		cancel()
		check(t, <-ended)
	})
	w.master.set(w.route())
	return w
}

func (w *fixture) route() roleapi.Route {
	return roleapi.Route{SandboxID: sandboxID, Status: "RUNNING", Generation: 1, HostID: "a", HostIP: "127.0.0.1", SandboxIP: "127.0.0.1"}
}

func (w *fixture) request(ctx context.Context, method, path string, body io.Reader) *http.Request {
	w.t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, w.front.URL+path, body)
	check(w.t, err)
	r.Host = fmt.Sprintf("%d-%s.localhost", w.port, sandboxID)
	return r
}

// response is the status and header of a completed request.
type response struct {
	StatusCode int
	Header     http.Header
}

func (w *fixture) do(r *http.Request) (response, string) {
	w.t.Helper()
	resp, err := http.DefaultClient.Do(r)
	check(w.t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	check(w.t, err)
	return response{resp.StatusCode, resp.Header}, string(b)
}

// Requests are routed by host name or by E2B's headers. The caller's forwarding headers are ignored.
func TestRequestsAreRouted(t *testing.T) {
	w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(rw, "%s %s host=%s for=%s", r.Method, r.URL.RequestURI(), r.Host, r.Header.Get("X-Forwarded-For"))
	}))
	r := w.request(t.Context(), "POST", "/a%2Fb?c=d", strings.NewReader("x"))
	r.Header.Set("X-Forwarded-For", "6.6.6.6")
	if _, got := w.do(r); got != fmt.Sprintf("POST /a%%2Fb?c=d host=%s for=127.0.0.1", r.Host) {
		t.Errorf("by name: %q", got)
	}
	r.Body = io.NopCloser(strings.NewReader("x"))
	by := w.request(t.Context(), "GET", "/", nil)
	by.Host = "localhost:3002"
	by.Header.Set("E2b-Sandbox-Id", sandboxID)
	by.Header.Set("E2b-Sandbox-Port", strconv.Itoa(w.port))
	if _, got := w.do(by); !strings.HasPrefix(got, "GET / host=localhost:3002") {
		t.Errorf("by headers: %q", got)
	}
	named := w.request(t.Context(), "GET", "/", nil)
	named.Header.Set("E2b-Sandbox-Id", "i000000000000000000000000")
	named.Header.Set("E2b-Sandbox-Port", "1")
	if resp, _ := w.do(named); resp.StatusCode != http.StatusOK {
		t.Errorf("a header overrode the host name: %d", resp.StatusCode)
	}
	for _, host := range []string{"example.com", "80.localhost", "99999-" + sandboxID + ".localhost", "80-short.localhost", "a.80-" + sandboxID + ".localhost", "localhost"} {
		bad := w.request(t.Context(), "GET", "/", nil)
		bad.Host = host
		if resp, got := w.do(bad); resp.StatusCode != http.StatusBadRequest || resp.Header.Get("X-Paddock-Code") != "invalid_input" {
			t.Errorf("%s: %d %s", host, resp.StatusCode, got)
		}
	}
}

// Each cause has its own status and code, in the format that the client expects.
func TestRejectionCodes(t *testing.T) {
	w := newFixture(t, http.NotFoundHandler())
	state := func(change func(*roleapi.Route)) {
		r := w.route()
		change(&r)
		w.master.set(r)
	}
	expect := func(what string, status int, code string) {
		t.Helper()
		testkit.Eventually(t, what, func() bool {
			resp, text := w.do(w.request(t.Context(), "GET", "/", nil))
			var p struct {
				Code   int    `json:"code"`
				Reason string `json:"reason"`
			}
			return resp.StatusCode == status && resp.Header.Get("X-Paddock-Code") == code && json.Unmarshal([]byte(text), &p) == nil && p.Code == status && p.Reason == code
		})
	}
	if resp, _ := w.do(w.request(t.Context(), "GET", "/", nil)); resp.StatusCode != http.StatusNotFound || resp.Header.Get("X-Paddock-Code") != "" {
		t.Errorf("the sandbox's own 404: %d %v", resp.StatusCode, resp.Header)
	}
	state(func(r *roleapi.Route) { r.Status, r.Reason = "TERMINATED", "timeout" })
	expect("ended", http.StatusGone, "sandbox_gone")
	state(func(r *roleapi.Route) { r.Status = "PAUSED" })
	expect("paused", http.StatusServiceUnavailable, "sandbox_not_ready")
	state(func(r *roleapi.Route) { r.Status = "STARTING" })
	expect("starting", http.StatusServiceUnavailable, "sandbox_not_ready")
	state(func(r *roleapi.Route) { r.Ports = []int32{1} })
	expect("not exposed", http.StatusForbidden, "port_not_open")
	state(func(r *roleapi.Route) { r.HostIP = "198.51.100.7" })
	expect("remote host", http.StatusServiceUnavailable, "host_unreachable")
	state(func(*roleapi.Route) {})
	testkit.Eventually(t, "the sandbox is local again", func() bool {
		resp, _ := w.do(w.request(t.Context(), "GET", "/", nil))
		return resp.StatusCode == http.StatusNotFound && resp.Header.Get("X-Paddock-Code") == ""
	})
	closed := w.request(t.Context(), "GET", "/", nil)
	closed.Host = "1-" + sandboxID + ".localhost"
	if resp, _ := w.do(closed); resp.StatusCode != http.StatusBadGateway || resp.Header.Get("X-Paddock-Code") != "port_not_open" {
		t.Errorf("a closed port: %d", resp.StatusCode)
	}
	unknown := w.request(t.Context(), "GET", "/", nil)
	unknown.Host = "80-i00000000000000000000000f.localhost"
	if resp, _ := w.do(unknown); resp.StatusCode != http.StatusNotFound || resp.Header.Get("X-Paddock-Code") != "sandbox_not_found" {
		t.Errorf("an unknown sandbox: %d", resp.StatusCode)
	}
	unknown.Host = "localhost"
	unknown.Header.Set("E2b-Sandbox-Id", "i00000000000000000000000f")
	unknown.Header.Set("E2b-Sandbox-Port", "80")
	if resp, _ := w.do(unknown); resp.StatusCode != http.StatusBadGateway {
		t.Errorf("for E2B's client: %d", resp.StatusCode)
	}
	unknown.Header.Set("Accept", "text/html")
	if resp, text := w.do(unknown); !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") || !strings.Contains(text, "not found") {
		t.Errorf("for a browser: %s", text)
	}
}

// A route is looked up once while the change feed works, and stays usable if the master fails.
func TestRoutesAreCached(t *testing.T) {
	w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, "ok") }))
	testkit.Eventually(t, "the route is cached", func() bool {
		w.do(w.request(t.Context(), "GET", "/", nil))
		w.master.mu.Lock()
		before := w.master.lookups
		w.master.mu.Unlock()
		for range 10 {
			w.do(w.request(t.Context(), "GET", "/", nil))
		}
		w.master.mu.Lock()
		defer w.master.mu.Unlock()
		return w.master.lookups == before
	})
	w.master.mu.Lock()
	w.master.unavailable = true
	w.master.mu.Unlock()
	if resp, _ := w.do(w.request(t.Context(), "GET", "/", nil)); resp.StatusCode != http.StatusOK {
		t.Errorf("with the master unavailable: %d", resp.StatusCode)
	}
}

// Concurrent requests resume an auto-resume sandbox only once.
func TestAutoResume(t *testing.T) {
	w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, "awake") }))
	r := w.route()
	r.Status, r.SandboxIP = "PAUSED", ""
	w.master.set(r)
	testkit.Eventually(t, "the proxy sees the pause", func() bool {
		resp, _ := w.do(w.request(t.Context(), "GET", "/", nil))
		return resp.StatusCode == http.StatusServiceUnavailable
	})
	r.AutoResume = true
	w.master.set(r)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			testkit.Eventually(t, "the sandbox resumes", func() bool {
				resp, text := w.do(w.request(t.Context(), "GET", "/", nil))
				return resp.StatusCode == http.StatusOK && text == "awake"
			})
		})
	}
	wg.Wait()
	w.master.mu.Lock()
	defer w.master.mu.Unlock()
	if w.master.woken != 1 || w.master.routes[sandboxID].Generation != 2 {
		t.Errorf("woken %d times: %+v", w.master.woken, w.master.routes[sandboxID])
	}
}

// Streams are unbuffered in both directions, and close when their generation ends.
func TestStreamsCloseWithGeneration(t *testing.T) {
	w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			c, b, err := http.NewResponseController(rw).Hijack()
			if err != nil {
				return
			}
			defer c.Close()
			_, _ = b.WriteString("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_ = b.Flush()
			_, _ = io.Copy(c, b)
			return
		}
		rw.Header().Set("Content-Type", "text/event-stream")
		in := bufio.NewScanner(r.Body)
		check := http.NewResponseController(rw)
		_ = check.EnableFullDuplex()
		for in.Scan() {
			fmt.Fprintf(rw, "data: %s\n", in.Text())
			_ = check.Flush()
		}
		<-r.Context().Done()
	}))
	body, send := io.Pipe()
	defer send.Close()
	r := w.request(t.Context(), "POST", "/", body)
	resp := make(chan *http.Response, 1)
	go func() {
		got, err := http.DefaultClient.Do(r) //nolint:bodyclose // closed by the receiver
		if err == nil {
			resp <- got
		}
	}()
	fmt.Fprintln(send, "one")
	streamed := <-resp
	defer streamed.Body.Close()
	out := bufio.NewReader(streamed.Body)
	for _, word := range []string{"one", "two", "three"} {
		if word != "one" {
			fmt.Fprintln(send, word)
		}
		if line, err := out.ReadString('\n'); err != nil || line != "data: "+word+"\n" {
			t.Fatalf("%q, %v", line, err)
		}
	}
	c, err := net.Dial("tcp", w.front.Listener.Addr().String())
	check(t, err)
	defer c.Close()
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n", r.Host)
	up := bufio.NewReader(c)
	for line := ""; line != "\r\n"; {
		line, err = up.ReadString('\n')
		check(t, err)
	}
	fmt.Fprintln(c, "there and back")
	if line, err := up.ReadString('\n'); err != nil || line != "there and back\n" {
		t.Fatalf("upgraded: %q, %v", line, err)
	}
	next := w.route()
	next.Generation = 2
	w.master.set(next)
	// The request's body is still open, so the proxy must not wait for its end.
	ended := make(chan error, 1)
	go func() {
		_, err := out.ReadString('\n')
		ended <- err
	}()
	if testkit.Receive(t, "the end of the stream to the old generation", ended) == nil {
		t.Error("a stream to the old generation is still open")
	}
	check(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	if _, err := up.ReadString('\n'); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("an upgraded connection to the old generation is still open: %v", err)
	}
}

func TestGRPCTrailers(t *testing.T) {
	w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("Content-Type", "application/grpc")
		rw.Header().Set("Trailer", "Grpc-Status")
		fmt.Fprintf(rw, "%d", r.ProtoMajor)
		rw.Header().Set("Grpc-Status", "0")
	}))
	client := &http.Client{Transport: &http.Transport{Protocols: new(http.Protocols)}}
	client.Transport.(*http.Transport).Protocols.SetUnencryptedHTTP2(true)
	r := w.request(t.Context(), "POST", "/service/Call", strings.NewReader("x"))
	r.Header.Set("Content-Type", "application/grpc")
	resp, err := client.Do(r)
	check(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	check(t, err)
	if string(b) != "2" || resp.ProtoMajor != 2 || resp.Trailer.Get("Grpc-Status") != "0" {
		t.Errorf("%q by HTTP/%d, trailers %v", b, resp.ProtoMajor, resp.Trailer)
	}
}

// The limit of open requests applies per sandbox.
func TestRequestsAreBounded(t *testing.T) {
	tier.Integration(t)
	release, started := make(chan struct{}), make(chan struct{})
	w := newFixture(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			started <- struct{}{}
			<-release
		}
	}), func(c *config.Proxy) { c.MaxPerSandbox = 2 })
	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() { w.do(w.request(t.Context(), "GET", "/wait", nil)) })
		<-started
	}
	if resp, _ := w.do(w.request(t.Context(), "GET", "/", nil)); resp.StatusCode != http.StatusTooManyRequests || resp.Header.Get("Retry-After") != "1" || resp.Header.Get("X-Paddock-Code") != "too_many_requests" {
		t.Errorf("third request: %d %v", resp.StatusCode, resp.Header)
	}
	close(release)
	wg.Wait()
	testkit.Eventually(t, "the proxy releases both requests", func() bool {
		resp, _ := w.do(w.request(t.Context(), "GET", "/", nil))
		return resp.StatusCode == http.StatusOK
	})
	if resp, _ := w.do(w.request(t.Context(), "GET", "/", nil)); resp.StatusCode != http.StatusOK {
		t.Errorf("afterwards: %d", resp.StatusCode)
	}
	testkit.Eventually(t, "activity is reported", func() bool {
		w.master.mu.Lock()
		defer w.master.mu.Unlock()
		return w.master.used[sandboxID] > 0
	})
}
