package proxy_test

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/proxy"
	"github.com/paddock-dev/paddock/test/testkit"
)

const hostToken = config.Secret("the token of hosts, long enough")

// fakeHost acts as a remote host. It forwards tunnels to loopback ports.
type fakeHost struct {
	hostpb.UnimplementedHostServiceServer
	port       int
	server     *grpc.Server
	open       atomic.Int64 // open tunnels
	total      atomic.Int64
	generation atomic.Int64 // of the sandbox
	closedFor  atomic.Int64 // tunnels that find the port closed before it opens
	failure    atomic.Pointer[fault.Error]
}

func newFakeHost(t *testing.T) *fakeHost {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	f := &fakeHost{port: l.Addr().(*net.TCPAddr).Port, server: grpc.NewServer(grpc.ChainStreamInterceptor(auth.StreamServer(hostToken, false)))}
	f.generation.Store(1)
	hostpb.RegisterHostServiceServer(f.server, f)
	go func() { _ = f.server.Serve(l) }()
	t.Cleanup(f.server.Stop)
	return f
}

func (f *fakeHost) Forward(stream hostpb.HostService_ForwardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	f.total.Add(1)
	f.open.Add(1)
	defer f.open.Add(-1)
	if f.closedFor.Add(-1) >= 0 {
		return serve.GRPCError(fault.New(fault.PortNotOpen, "nothing listens yet"))
	}
	if rej := f.failure.Load(); rej != nil {
		return serve.GRPCError(rej)
	}
	to := first.GetTarget()
	if to.GetGeneration() != f.generation.Load() {
		return serve.GRPCError(fault.New(fault.StaleGeneration, "generation %d", to.GetGeneration()))
	}
	c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", to.GetPort()))
	if err != nil {
		return serve.GRPCError(fault.Wrap(fault.PortNotOpen, err, "port %d", to.GetPort()))
	}
	defer c.Close()
	if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Opened{Opened: &hostpb.ForwardOpened{}}}); err != nil {
		return err
	}
	up := make(chan struct{})
	go func() {
		defer close(up)
		for {
			m, err := stream.Recv()
			if err != nil {
				if errors.Is(err, io.EOF) {
					_ = c.(*net.TCPConn).CloseWrite()
				} else {
					_ = c.Close()
				}
				return
			}
			if _, err := c.Write(m.GetData()); err != nil {
				return
			}
		}
	}()
	buffer := make([]byte, 32<<10)
	for {
		n, err := c.Read(buffer)
		if n > 0 {
			if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Data{Data: buffer[:n]}}); err != nil {
				return err
			}
		}
		if err != nil {
			break
		}
	}
	err = stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Closed{Closed: true}})
	<-up
	return err
}

// newRemoteFixture returns a fixture whose sandbox is on a remote host.
func newRemoteFixture(t *testing.T, h http.Handler) (*fixture, *fakeHost) {
	t.Helper()
	t.Cleanup(proxy.SetLocalIP("127.9.9.9"))
	f := newFakeHost(t)
	w := newFixture(t, h, func(c *config.Proxy) { c.MaxPerSandbox = 50 })
	w.master.set(f.route(w, 1))
	return w, f
}

func (f *fakeHost) route(w *fixture, generation int64) roleapi.Route {
	r := w.route()
	r.SandboxIP, r.HostPort, r.Generation = "192.168.1.1", f.port, generation
	return r
}

// nextGeneration advances the sandbox's generation, so that no earlier connection is reused.
func (w *fixture) nextGeneration(f *fakeHost) { w.master.set(f.route(w, f.generation.Add(1))) }

// waitForStatus polls until the proxy responds with status and code. Route changes reach it asynchronously.
func (w *fixture) waitForStatus(status int, code string) {
	w.t.Helper()
	testkit.Eventually(w.t, fmt.Sprintf("HTTP %d %s", status, code), func() bool {
		resp, _ := w.do(w.request(w.t.Context(), "GET", "/", nil))
		return resp.StatusCode == status && resp.Header.Get("X-Paddock-Code") == code
	})
}

// A tunnel carries large bodies in both directions, and upgraded connections.
func TestTunnel(t *testing.T) {
	w, f := newRemoteFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			c, b, err := http.NewResponseController(rw).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			fmt.Fprintf(b, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
			_ = b.Flush()
			_, _ = io.Copy(c, b)
			return
		}
		n, err := io.Copy(rw, r.Body)
		if err != nil {
			t.Error(n, err)
		}
	}))
	text := strings.Repeat("0123456789abcdef", 1<<18) // 4 MiB
	for range 3 {
		if _, got := w.do(w.request(t.Context(), "POST", "/", strings.NewReader(text))); got != text {
			t.Fatalf("%d bytes came back of %d", len(got), len(text))
		}
	}
	before := f.total.Load()
	for range 10 {
		w.waitForStatus(http.StatusOK, "")
	}
	if n := f.total.Load() - before; n > 1 {
		t.Errorf("%d connections for sequential requests", n)
	}
	c, err := net.Dial("tcp", strings.TrimPrefix(w.front.URL, "http://"))
	check(t, err)
	defer c.Close()
	fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: %d-%s.localhost\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n", w.port, sandboxID)
	b := bufio.NewReader(c)
	resp, err := http.ReadResponse(b, nil)
	check(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("HTTP %d", resp.StatusCode)
	}
	fmt.Fprintln(c, "hello")
	if line, err := b.ReadString('\n'); err != nil || line != "hello\n" {
		t.Fatalf("%q, %v", line, err)
	}
	w.master.set(roleapi.Route{SandboxID: sandboxID, Status: "TERMINATED", Reason: "done"})
	if _, err := b.ReadString('\n'); err == nil {
		t.Error("the stream to a terminated sandbox is still open")
	}
	testkit.Eventually(t, "all tunnels close", func() bool { return f.open.Load() == 0 })
}

// Errors of the host are distinguished from errors of the port.
func TestTunnelErrors(t *testing.T) {
	w, f := newRemoteFixture(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	w.waitForStatus(http.StatusOK, "")
	for _, c := range []struct {
		hostCode *fault.Code
		status   int
		code     *fault.Code
	}{
		{fault.SandboxNotFound, http.StatusServiceUnavailable, fault.SandboxNotReady},
		{fault.StaleGeneration, http.StatusServiceUnavailable, fault.SandboxNotReady},
		{fault.TooManyRequests, http.StatusTooManyRequests, fault.TooManyRequests},
		{fault.PortNotOpen, http.StatusBadGateway, fault.PortNotOpen},
		{fault.TokenRejected, http.StatusServiceUnavailable, fault.HostUnreachable},
	} {
		f.failure.Store(newFault(c.hostCode))
		w.nextGeneration(f)
		w.waitForStatus(c.status, c.code.Name)
	}
	f.failure.Store(nil)
	w.nextGeneration(f)
	w.waitForStatus(http.StatusOK, "")
	f.server.Stop()
	w.nextGeneration(f)
	w.waitForStatus(http.StatusServiceUnavailable, fault.HostUnreachable.Name)
	r := f.route(w, f.generation.Add(1))
	r.HostPort = 0
	w.master.set(r)
	w.waitForStatus(http.StatusServiceUnavailable, fault.HostUnreachable.Name)
}

// A port that opens just after the request arrives is reached in an E2B sandbox, and only there.
func TestE2BPortThatOpensLate(t *testing.T) {
	for e2b, want := range map[bool]int{true: http.StatusOK, false: http.StatusBadGateway} {
		w, f := newRemoteFixture(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		route := f.route(w, 1)
		route.E2B = e2b
		w.master.set(route)
		f.closedFor.Store(1)
		if resp, _ := w.do(w.request(t.Context(), "GET", "/", nil)); resp.StatusCode != want {
			t.Errorf("E2B %v: status %d, want %d", e2b, resp.StatusCode, want)
		}
		f.closedFor.Store(1 << 30)
		route.Generation = f.generation.Add(1)
		w.master.set(route)
		w.waitForStatus(http.StatusBadGateway, fault.PortNotOpen.Name)
	}
}

func newFault(code *fault.Code) *fault.Error {
	var e *fault.Error
	_ = errors.As(fault.New(code, "injected error"), &e) // always succeeds
	return e
}

// A private sandbox requires its traffic token, which the proxy strips from the request.
func TestTrafficTokens(t *testing.T) {
	w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(rw, "%s %q %q", r.Host, r.Header.Get("E2b-Traffic-Access-Token"), r.Header.Get("Cube-Traffic-Access-Token"))
	}))
	r := w.route()
	sum := sha256.Sum256([]byte("secret"))
	r.TokenSHA256, r.MaskHost, r.Generation = hex.EncodeToString(sum[:]), "app.example:${PORT}", 2
	w.master.set(r)
	w.waitForStatus(http.StatusForbidden, fault.TrafficTokenRejected.Name)
	for _, c := range []struct {
		header, value string
		status        int
	}{
		{"E2b-Traffic-Access-Token", "secret", http.StatusOK},
		{"Cube-Traffic-Access-Token", "secret", http.StatusOK},
		{"E2b-Traffic-Access-Token", "Secret", http.StatusForbidden},
		{"E2b-Traffic-Access-Token", "", http.StatusForbidden},
		{"Authorization", "secret", http.StatusForbidden},
	} {
		q := w.request(t.Context(), "GET", "/", nil)
		q.Header.Set(c.header, c.value)
		resp, body := w.do(q)
		if resp.StatusCode != c.status {
			t.Errorf("%s: %s: HTTP %d", c.header, c.value, resp.StatusCode)
		}
		if want := fmt.Sprintf(`app.example:%d "" ""`, w.port); c.status == http.StatusOK && body != want {
			t.Errorf("the sandbox saw %s, want %s", body, want)
		}
	}
	q := w.request(t.Context(), "OPTIONS", "/", nil)
	q.Header.Set("Origin", "https://app.example")
	q.Header.Set("Access-Control-Request-Method", "PUT")
	q.Header.Set("Access-Control-Request-Headers", "e2b-traffic-access-token")
	if resp, body := w.do(q); resp.StatusCode != http.StatusNoContent || body != "" || resp.Header.Get("Access-Control-Allow-Headers") != "e2b-traffic-access-token" || resp.Header.Get("Access-Control-Allow-Methods") != "PUT" {
		t.Errorf("preflight: HTTP %d %v %s", resp.StatusCode, resp.Header, body)
	}
	// A request without a token does not wake the sandbox.
	r.Status, r.AutoResume, r.Generation = "PAUSED", true, 3
	w.master.set(r)
	w.waitForStatus(http.StatusForbidden, fault.TrafficTokenRejected.Name)
	w.master.mu.Lock()
	defer w.master.mu.Unlock()
	if w.master.woken != 0 {
		t.Error("a request without its token woke the sandbox")
	}
}
