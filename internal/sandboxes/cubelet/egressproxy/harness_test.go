package egressproxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/test/tier"
)

// The test process's namespace is the host. A second namespace has the other addresses.
const (
	hostIP, publicIP, otherIP, planeIP = "203.0.113.1", "203.0.113.2", "203.0.113.3", "203.0.113.4"
	privateIP, siblingIP               = "10.1.0.2", "10.2.0.2"

	token    = "Bearer first-secret-value"
	patience = 5 * time.Minute
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(input string, command ...string) error {
	c := exec.Command(command[0], command[1:]...)
	c.Stdin = strings.NewReader(input)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", command[0], err, out)
	}
	return nil
}

var outside = sync.OnceValues(func() (ns netns.NsHandle, _ error) {
	err := child.OnDisposableThread(func() (err error) {
		if ns, err = netns.New(); err != nil {
			return err
		}
		script := fmt.Sprintf("link add far type veth peer name near netns %d\nlink set far up\n", os.Getpid())
		for _, ip := range []string{publicIP, otherIP, planeIP, privateIP, siblingIP} {
			script += "addr add " + ip + "/24 dev far\n"
		}
		return run(script, "ip", "-batch", "-")
	})
	if err == nil {
		err = run("addr add "+hostIP+"/24 dev near\nlink set near up\nroute add 10.0.0.0/8 dev near\n", "ip", "-batch", "-")
	}
	if err == nil {
		err = run("add table ip test\nadd chain ip test out { type nat hook output priority -100; }\n", "nft", "-f", "-")
	}
	return ns, err
})

type authority struct {
	cert, key []byte
	pool      *x509.CertPool
}

func newAuthority(t *testing.T, name string) (a authority) {
	dir := t.TempDir()
	files := certs.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	check(t, certs.CreateAuthority(files, pkix.Name{CommonName: name}, time.Now()))
	var err error
	a.cert, err = os.ReadFile(files.Cert)
	check(t, err)
	a.key, err = os.ReadFile(files.Key)
	check(t, err)
	a.pool = x509.NewCertPool()
	a.pool.AppendCertsFromPEM(a.cert)
	return a
}

// world is a proxy's real process, a name server, and a web server on every outside address. Tests
// share those addresses, so they do not run in parallel.
type world struct {
	*Supervisor
	t              *testing.T
	dns            *networktest.NameServer
	mux            *http.ServeMux
	public, tenant authority
	plain, secure  net.Listener

	mu       sync.Mutex
	entries  []Entry
	requests []string // as described by describe
}

func describe(r *http.Request) string {
	return strings.TrimSpace(fmt.Sprintln(r.Context().Value(http.LocalAddrContextKey), r.Host+r.RequestURI, r.Header.Get("Authorization")))
}

func newWorld(t *testing.T, options ...func(*Options)) *world {
	tier.Integration(t)
	w := &world{t: t, mux: http.NewServeMux(), public: newAuthority(t, "public"), tenant: newAuthority(t, "tenant")}
	w.dns = networktest.NewNameServer(t, "127.0.0.1")
	for _, name := range []string{"api", "old.api", "untrusted.api", "misnamed.api", "cdn", "neighbor"} {
		w.dns.Set(name+".test", "@ 60 A "+publicIP)
	}
	w.plain, w.secure = w.listenOutside(":80"), w.listenOutside(":443")
	w.serve(w.plain)
	w.serve(tls.NewListener(w.secure, w.serverTLS()))
	o := Options{
		Subnet: netip.MustParsePrefix("10.2.0.0/16"), Plane: []netip.AddrPort{netip.MustParseAddrPort(planeIP + ":80")},
		ExtraRoots: w.public.cert, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Record: func(_ string, entries []Entry) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.entries = append(w.entries, entries...)
		},
	}
	for _, change := range options {
		change(&o)
	}
	var err error
	w.Supervisor, err = New(o)
	check(t, err)
	t.Cleanup(w.Close)
	return w
}

func (w *world) listenOutside(address string) (l net.Listener) {
	ns, err := outside()
	check(w.t, err)
	check(w.t, child.OnDisposableThread(func() (err error) {
		if err = netns.Set(ns); err == nil {
			l, err = net.Listen("tcp4", address)
		}
		return err
	}))
	return l
}

func (w *world) serverTLS() *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		ca, name, protocols := w.public, hello.ServerName, []string{"h2", "http/1.1"}
		switch name {
		case "old.api.test":
			protocols = nil
		case "untrusted.api.test":
			ca = w.tenant // the sandbox trusts it, but the host must not
		case "misnamed.api.test", "":
			name = "neighbor.test"
		}
		i, err := newIssuer(ca.cert, ca.key)
		if err != nil {
			return nil, err
		}
		c, err := i.certificate(netpolicy.Domain(name), time.Now())
		return &tls.Config{Certificates: []tls.Certificate{c}, NextProtos: protocols}, err
	}}
}

// serve answers with a description of the request, unless the test has a handler for it.
func (w *world) serve(l net.Listener) {
	s := &http.Server{Protocols: newHTTPServer().Protocols, ErrorLog: log.New(io.Discard, "", 0)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		w.requests = append(w.requests, describe(r))
		w.mu.Unlock()
		if handler, pattern := w.mux.Handler(r); pattern != "" {
			handler.ServeHTTP(rw, r)
		} else {
			fmt.Fprint(rw, describe(r))
		}
	})
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	w.t.Cleanup(func() { _ = s.Close(); serving.Wait() })
}

func (w *world) wantRequests(n int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.requests) != n {
		w.t.Errorf("servers got %q, want %d requests", w.requests, n)
	}
}

// logged sums the entries with a name and reason.
func (w *world) logged(name, reason string) (sum Entry) {
	check(w.t, w.Flush(w.t.Context()))
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.entries {
		if e.Name == name && e.Reason == reason {
			e.Connections, e.Sent, e.Received = e.Connections+sum.Connections, e.Sent+sum.Sent, e.Received+sum.Received
			e.Secrets = slices.Compact(slices.Concat(sum.Secrets, e.Secrets))
			sum = e
		}
	}
	return sum
}

func networks(list ...string) (all outbound.Networks) {
	for _, s := range list {
		all = append(all, netip.MustParsePrefix(s))
	}
	return all
}

// usualPolicy allows cdn.test, and api.test with its subdomains, which get a secret.
func usualPolicy() netpolicy.Policy {
	return netpolicy.Policy{AllowNames: []netpolicy.Domain{"cdn.test", "api.test", "*.api.test"}, Inject: netpolicy.Rules{
		{Domain: "api.test", Header: "Authorization", Value: "Bearer ${secrets.key}"},
		{Domain: "*.api.test", Header: "Authorization", Value: "Bearer ${secrets.key}"},
	}}
}

// box stands for a sandbox: the firewall redirects the sockets that have its mark.
type box struct {
	Sandbox
	w            *world
	mark         int
	dials        string // the address for every name
	http1, http2 *http.Client
}

func (w *world) sandbox(policy netpolicy.Policy) *box {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	l, err := config.Listen(w.t.Context(), "tcp4", "127.0.0.1:0")
	check(w.t, err)
	b := &box{w: w, mark: l.Addr().(*net.TCPAddr).Port, dials: publicIP, Sandbox: Sandbox{
		Listener: l.(*net.TCPListener), Policy: policy, NameServers: []netip.Addr{netip.MustParseAddr("127.0.0.1")},
		CACert: w.tenant.cert, CAKey: w.tenant.key,
	}}
	check(w.t, run(fmt.Sprintf("add rule ip test out meta l4proto tcp meta mark %d redirect to :%[1]d\n", b.mark), "nft", "-f", "-"))
	client := func(http2 bool) *http.Client {
		return &http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: b.tls(""), ForceAttemptHTTP2: http2, DialContext: b.dial}}
	}
	b.http1, b.http2 = client(false), client(true)
	b.set(token)
	w.t.Cleanup(func() { b.remove(); _ = l.Close() })
	return b
}

// set sends the sandbox's configuration, with value for all rules unless it is empty.
func (b *box) set(value string) {
	b.Secrets = map[string]string{}
	for _, r := range b.Policy.Inject {
		if value != "" {
			b.Secrets[r.Key()] = value
		}
	}
	check(b.w.t, b.w.Set(b.w.t.Context(), fmt.Sprint(b.mark), b.Sandbox))
}

func (b *box) remove() { check(b.w.t, b.w.Remove(b.w.t.Context(), fmt.Sprint(b.mark))) }

func (b *box) tls(name string) *tls.Config {
	roots := b.w.public.pool.Clone()
	roots.AppendCertsFromPEM(b.w.tenant.cert)
	return &tls.Config{RootCAs: roots, ServerName: name}
}

// nextSource gives each connection its own source port. Otherwise a redirected connection and one of
// the proxy's, which share a namespace here, could meet in the conntrack table.
var nextSource atomic.Uint32

func (b *box) dial(ctx context.Context, _, address string) (net.Conn, error) {
	if host, port, _ := net.SplitHostPort(address); net.ParseIP(host) == nil {
		address = net.JoinHostPort(b.dials, port)
	}
	d := net.Dialer{LocalAddr: &net.TCPAddr{Port: 2000 + int(nextSource.Add(1)%30000)}, Control: func(_, _ string, raw syscall.RawConn) (err error) {
		_ = raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, b.mark) })
		return err
	}}
	return d.DialContext(ctx, "tcp4", address)
}

func (b *box) connect(address string) net.Conn {
	c, err := b.dial(b.w.t.Context(), "", address)
	check(b.w.t, err)
	check(b.w.t, c.SetDeadline(time.Now().Add(patience)))
	b.w.t.Cleanup(func() { _ = c.Close() })
	return c
}

// fetch sends "METHOD URL [HEADER VALUE]...", and returns the status and body, or the error.
func fetch(c *http.Client, request string) string {
	f := strings.Fields(request)
	r, err := http.NewRequest(f[0], f[1], nil)
	if err != nil {
		return err.Error()
	}
	for pair := range slices.Chunk(f[2:], 2) {
		r.Header.Add(pair[0], pair[1])
	}
	r.Host = r.Header.Get("Host")
	response, err := c.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", string(body)))
}

// want checks the end of a request's result, with both HTTP versions.
func (b *box) want(request, suffix string) {
	b.w.t.Helper()
	for i, c := range []*http.Client{b.http1, b.http2} {
		if got := fetch(c, request); !strings.HasSuffix(got, suffix) {
			b.w.t.Errorf("%s (client %d): got %q, want it to end in %q", request, i+1, got, suffix)
		}
	}
}

// wantClosed reads r to its end, which must not be a timeout.
func wantClosed(t *testing.T, r io.Reader) {
	t.Helper()
	if _, err := io.Copy(io.Discard, r); os.IsTimeout(err) {
		t.Fatal("the connection stayed open")
	}
}
