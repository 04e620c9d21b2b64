// Package proxy is the reverse proxy (ingress) for the ports of sandboxes.
//
// It gets a sandbox's route from the master, watches for changes, and closes
// the connections to a generation that has ended. It must never buffer a body,
// dial an address that is not a sandbox's, or trust a caller about a sandbox's state.
package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

const (
	guestPort         = 49983
	maxHeader         = 128 << 10 // bytes of a sandbox's response header, which is held in memory
	dialTimeout       = 3 * time.Second
	closedPortWait    = time.Second
	handshakeTimeout  = 10 * time.Second
	idleTimeout       = 60 * time.Second // for pooled connections to sandboxes
	retryAfterSeconds = 1                // Retry-After value for transient errors
)

// Deps holds the dependencies of a Proxy.
type Deps struct {
	Config  config.Config
	Log     *slog.Logger
	Metrics prometheus.Registerer
	Source  Source
	API     http.Handler  // serves api.DOMAIN; may be nil
	TLS     *mtls.Keyring // nil: plain text
}

// Proxy forwards HTTP requests to sandboxes. It is safe for concurrent use.
type Proxy struct {
	cfg      config.Proxy
	apiKey   config.Secret // only to keep it out of sandboxes; the master checks keys
	log      *slog.Logger
	source   Source
	api      http.Handler
	trusted  serve.Balancers
	routes   *routeCache
	streams  *streams
	waking   singleflight.Group
	forward  *httputil.ReverseProxy
	hosts    *hostPool
	http1    *http.Transport                     // HTTP/1.1, including WebSocket upgrades
	h2c      *http.Transport                     // HTTP/2 without TLS, for gRPC
	unpooled map[*http.Transport]*http.Transport // their variants for Route.IdlePause
	requests *prometheus.CounterVec

	changes  chan string   // sandboxes with open requests whose routes changed; "": all
	overflow chan struct{} // signalled when changes was full
	wg       sync.WaitGroup
}

// New returns a proxy that gets its routes from d.Source. The caller must call Run.
func New(d Deps) *Proxy {
	p := &Proxy{
		cfg: d.Config.Proxy, log: d.Log, source: d.Source, api: d.API, routes: newRouteCache(d.Source, d.Log), streams: newStreams(d.Config.Proxy.MaxRequests, d.Config.Proxy.MaxPerSandbox),
		apiKey:   d.Config.Auth.APIKey,
		trusted:  d.Config.TrustedNetworks(),
		hosts:    newHostPool(d.Config.Auth.HostToken, d.TLS),
		changes:  make(chan string, 1024),
		overflow: make(chan struct{}, 1),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "paddock_proxy_requests_total", Help: "Requests by outcome: forwarded, or the fault code of the rejection."}, []string{"outcome"}),
	}
	d.Metrics.MustRegister(p.requests)
	p.routes.changed = p.routeChanged
	p.http1 = &http.Transport{DialContext: p.dial, MaxIdleConnsPerHost: 32, MaxIdleConns: 4096, IdleConnTimeout: idleTimeout, DisableCompression: true}
	p.http1.MaxResponseHeaderBytes = maxHeader
	// The route identifies the sandbox. Its certificate is its own, usually self-signed.
	p.http1.TLSClientConfig, p.http1.TLSHandshakeTimeout = &tls.Config{InsecureSkipVerify: true}, handshakeTimeout // see above
	p.h2c = p.http1.Clone()
	p.h2c.Protocols = new(http.Protocols)
	p.h2c.Protocols.SetUnencryptedHTTP2(true)
	p.unpooled = map[*http.Transport]*http.Transport{p.http1: p.http1.Clone(), p.h2c: p.h2c.Clone()}
	for _, t := range p.unpooled {
		t.DisableKeepAlives = true
	}
	p.forward = &httputil.ReverseProxy{
		Rewrite: p.rewrite, Transport: p, FlushInterval: -1, ModifyResponse: keepReason, ErrorHandler: p.handleError, BufferPool: &bufferPool{},
		ErrorLog: slog.NewLogLogger(d.Log.Handler(), slog.LevelDebug),
	}
	return p
}

// Run watches for route changes and reports sandbox activity until ctx ends.
func (p *Proxy) Run(ctx context.Context) error {
	p.wg.Go(func() { p.routes.watch(ctx) })
	p.wg.Go(func() { p.streams.reportActivity(ctx, p.source, p.log) })
	p.wg.Go(func() { p.handleChanges(ctx) })
	p.wg.Wait()
	p.http1.CloseIdleConnections()
	p.h2c.CloseIdleConnections()
	return p.hosts.close()
}

// hop is the state of one attempt to forward a request.
type hop struct {
	target
	route roleapi.Route

	connected         atomic.Bool // the sandbox may have received the request
	failed            atomic.Bool // further connections in its context are to the master
	mayResend, resend bool        // see resendAfterPause
}

type hopKey struct{}

func hopOf(ctx context.Context) *hop {
	h, _ := ctx.Value(hopKey{}).(*hop)
	return h
}

// ServeHTTP forwards a request to its sandbox.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.api != nil && hostOf(r) == "api."+p.cfg.Domain {
		p.api.ServeHTTP(w, r)
		return
	}
	t, err := targetOf(r, p.cfg.Domain)
	if err != nil {
		p.reject(w, r, target{}, rejection{http.StatusBadRequest, err.Error(), 0, fault.InvalidInput})
		return
	}
	routeVersion := p.routes.version(t.id)
	route, rej := p.resolve(r, t)
	t.e2b = route.E2B
	switch {
	case rej != nil && (rej.code == fault.TrafficTokenRejected || rej.code == fault.Unauthenticated) && isPreflight(r):
		p.requests.WithLabelValues("preflight").Inc()
		preflight(w, r)
		return
	case rej != nil:
		p.reject(w, r, t, *rej)
		return
	}
	first := &hop{target: t, route: route, mayResend: route.AutoResume && authorized(route, r, t.port) && !guestRefuses(route, r, t.port)}
	if p.send(w, r, first, routeVersion); first.resend {
		p.resendAfterPause(w, r, t)
	}
}

// send forwards a request over a route that was looked up at routeVersion.
func (p *Proxy) send(w http.ResponseWriter, r *http.Request, h *hop, routeVersion version) {
	t, route := h.target, h.route
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	st, ok := p.streams.add(t.id, route.Generation, tokensOf(route, t.port), authorized(route, r, t.port), cancel)
	if !ok {
		p.reject(w, r, t, rejection{http.StatusTooManyRequests, "The sandbox has too many open requests", retryAfterSeconds, fault.TooManyRequests})
		return
	}
	defer p.streams.remove(st)
	if routeVersion.before(p.routes.version(t.id)) {
		p.routeChanged(t.id, false) // the route changed before this request was registered
	}
	p.requests.WithLabelValues("forwarded").Inc()
	// Stream both bodies concurrently, as HTTP/2 always does.
	_ = http.NewResponseController(w).EnableFullDuplex()
	if r = r.WithContext(context.WithValue(ctx, hopKey{}, h)); h.mayResend {
		r = h.watch(r)
	}
	p.relay(w, r)
}

func (p *Proxy) reject(w http.ResponseWriter, r *http.Request, t target, rej rejection) {
	p.requests.WithLabelValues(rej.code.Name).Inc()
	reject(w, r, t, rej)
}

// resolve returns the route of a reachable sandbox, or a rejection. It resumes a paused sandbox if
// auto-resume is enabled and the request is authorized.
func (p *Proxy) resolve(r *http.Request, t target) (roleapi.Route, *rejection) {
	ctx := r.Context()
	route, err := p.routes.getOrStale(ctx, t.id)
	// A request for a new URL can arrive before the event of its port does. It gets a route that is newer than itself, and
	// the wait keeps anonymous callers from flooding the master.
	if err == nil && notExposed(route, t.port) != nil && backoff.Sleep(ctx, closedPortTTL) == nil {
		if fresh, err := p.routes.getFresh(ctx, t.id, closedPortTTL); err == nil {
			route = fresh
		}
	}
	if err == nil && route.E2B && runsCodeWithAPIKey(r, t.port) {
		err = p.exchangeAPIKey(r, route)
	}
	if err == nil && route.E2B && route.Status != "RUNNING" && route.Status != "TERMINATED" {
		// E2B's clients call right after a resume and do not retry, but the cache may still be stale. Only
		// requests with a token bypass it, so anonymous callers cannot flood the master.
		if hasAnyToken(route, r) {
			route, err = p.refresh(ctx, t.id)
		} else {
			route, err = p.routes.getFresh(ctx, t.id, pausedTTL)
		}
	}
	if err == nil && t.port == guestPort {
		err = p.exchangeAPIKey(r, route)
	}
	if err == nil && !admits(route, r, t.port) {
		return route, &rejection{http.StatusForbidden, "The sandbox requires its traffic token in header " + trafficTokenHeaders[0], 0, fault.TrafficTokenRejected}
	}
	if err == nil && inPause(route) && route.AutoResume && authorized(route, r, t.port) {
		// A request that would be refused wakes nothing.
		if rej := notExposed(route, t.port); rej != nil {
			return route, rej
		}
		if err = fault.Unauthenticated; !guestRefuses(route, r, t.port) {
			route, err = p.wake(ctx, t.id)
		}
	}
	return route, p.unreachable(ctx, t, route, err)
}

// unreachable returns why the result of a lookup cannot be used, or nil.
func (p *Proxy) unreachable(ctx context.Context, t target, route roleapi.Route, err error) *rejection {
	switch {
	case errors.Is(err, fault.Unauthenticated):
		return &rejection{http.StatusUnauthorized, "The guest API needs the sandbox's token in header " + headerGuestToken + ", or a valid API key in header " + roleapi.HeaderAPIKey, 0, fault.Unauthenticated}
	case errors.Is(err, fault.PermissionDenied):
		return &rejection{http.StatusForbidden, "The API key is read-only, or its tenant has no grant for sandboxes", 0, fault.PermissionDenied}
	case errors.Is(err, fault.SandboxNotFound):
		return &rejection{http.StatusNotFound, messageNotFound, 0, fault.SandboxNotFound}
	case errors.Is(err, fault.SandboxGone):
		return &rejection{http.StatusGone, "The sandbox has ended", 0, fault.SandboxGone}
	case err != nil:
		p.log.WarnContext(ctx, "failed to look up a sandbox's route", slog.String("sandbox_id", t.id), slog.String("error", err.Error()))
		return &rejection{http.StatusServiceUnavailable, "The sandbox cannot be reached now", retryAfterSeconds, fault.Of(err)}
	}
	if rej := notRunning(route); rej != nil {
		return rej
	}
	if rej := notExposed(route, t.port); rej != nil {
		return rej
	}
	if !isLocal(route.HostIP) && route.HostPort == 0 {
		return &rejection{http.StatusServiceUnavailable, "The host " + route.HostID + " of the sandbox is not known", retryAfterSeconds, fault.HostUnreachable}
	}
	return nil
}

// notExposed returns the rejection for a port that the sandbox does not expose, or nil.
func notExposed(route roleapi.Route, port int) *rejection {
	if len(route.Ports) > 0 && port != guestPort && !slices.Contains(route.Ports, int32(port)) { // checked: 1 to 65535
		return &rejection{http.StatusForbidden, fmt.Sprintf("Port %d of the sandbox is not exposed", port), 0, fault.PortNotOpen}
	}
	return nil
}

// notRunning returns the rejection for a sandbox that is not running, or nil.
func notRunning(route roleapi.Route) *rejection {
	switch route.Status {
	case "RUNNING":
		return nil
	case "TERMINATING", "TERMINATED":
		return &rejection{http.StatusGone, "The sandbox has ended: " + route.Reason, 0, fault.SandboxGone}
	case "PAUSED":
		return &rejection{http.StatusServiceUnavailable, messagePaused, 0, fault.SandboxNotReady}
	case "PAUSING":
		return &rejection{http.StatusServiceUnavailable, messagePausing, retryAfterSeconds, fault.SandboxNotReady}
	}
	return &rejection{http.StatusServiceUnavailable, "The sandbox is " + strings.ToLower(route.Status), retryAfterSeconds, fault.SandboxNotReady}
}

// refresh returns a route from the master instead of the cache.
func (p *Proxy) refresh(ctx context.Context, id string) (roleapi.Route, error) {
	p.routes.doubt(id)
	return p.routes.get(ctx, id)
}

// wake resumes a sandbox. Concurrent callers share one call to the master.
func (p *Proxy) wake(ctx context.Context, id string) (roleapi.Route, error) {
	results := p.waking.DoChan(id, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.cfg.WakeTimeout)
		defer cancel()
		route, err := p.source.Wake(ctx, id)
		for err == nil && route.IdlePause && route.AutoResume && inPause(route) { // it is idle again
			route, err = p.source.Wake(ctx, id)
		}
		p.routes.invalidate([]string{id}, false)
		return route, err
	})
	select {
	case res := <-results:
		route, _ := res.Val.(roleapi.Route)
		return route, res.Err
	case <-ctx.Done():
		return roleapi.Route{}, ctx.Err()
	}
}

// isLocal reports whether ip belongs to this machine. A sandbox's address is routable only from its own
// host.
var isLocal = func(ip string) bool {
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return false
	}
	if a.IsLoopback() {
		return true
	}
	list, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(list, func(addr net.Addr) bool {
		n, ok := addr.(*net.IPNet)
		return ok && n.IP.Equal(net.IP(a.AsSlice()))
	})
}

// rewrite builds the outbound request. It keeps forwarding headers only from trusted load balancers.
func (p *Proxy) rewrite(r *httputil.ProxyRequest) {
	h := hopOf(r.In.Context())
	// Idle connections are pooled by this name, so none is reused for another generation or host key.
	pool := fmt.Sprintf("%s-%d", h.id, h.route.Generation)
	if key := h.route.HostKeySHA256; key != "" {
		pool += fmt.Sprintf(".%.32s", key)
	}
	r.Out.URL = &url.URL{Scheme: "http", Host: fmt.Sprintf("%s:%d", pool, h.port), Path: r.In.URL.Path, RawPath: r.In.URL.RawPath, RawQuery: r.In.URL.RawQuery}
	if slices.Contains(h.route.HTTPSPorts, int32(h.port)) { // checked: 1 to 65535
		r.Out.URL.Scheme = "https"
	}
	r.Out.Host = r.In.Host
	p.setForwarded(r)
	if h.port != guestPort && h.route.MaskHost != "" {
		r.Out.Host = strings.ReplaceAll(h.route.MaskHost, "${PORT}", strconv.Itoa(h.port))
	}
	for _, name := range trafficTokenHeaders {
		r.Out.Header.Del(name) // the sandbox must not see the traffic token
	}
	p.dropAPIKey(r.Out.Header)
	auth.DropConsoleCookie(r.Out.Header)
	if r.Out.Header.Get("User-Agent") == "" {
		r.Out.Header.Set("User-Agent", "") // suppress net/http's default
	}
}

// setForwarded adds this hop to the forwarding headers of a trusted load balancer, and replaces those of
// any other caller.
func (p *Proxy) setForwarded(r *httputil.ProxyRequest) {
	if !p.trusted.Sent(r.In) {
		r.SetXForwarded()
		return
	}
	r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
	r.SetXForwarded()
	for _, name := range []string{"X-Forwarded-Proto", "X-Forwarded-Host", "Forwarded"} {
		if values := r.In.Header[name]; len(values) > 0 {
			r.Out.Header[name] = values
		}
	}
}

// RoundTrip sends gRPC requests over HTTP/2 and all others over HTTP/1.1.
func (p *Proxy) RoundTrip(r *http.Request) (*http.Response, error) {
	t := p.http1
	if r.URL.Scheme == "http" && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		t = p.h2c
	}
	if h := hopOf(r.Context()); h != nil && h.route.IdlePause { // the host counts an open connection as use
		t = p.unpooled[t]
	}
	return t.RoundTrip(r)
}

// dial connects to a request's sandbox. E2B's clients fetch from a server right after they start it, so
// their sandboxes get a moment to open the port.
func (p *Proxy) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	h := hopOf(ctx)
	if h == nil || h.route.SandboxIP == "" {
		return nil, fault.New(fault.Internal, "connection attempt outside a request")
	}
	end, pause := time.Now().Add(closedPortWait), backoff.New(50*time.Millisecond, 200*time.Millisecond)
	for {
		last := !h.e2b || h.port == guestPort || time.Now().After(end)
		conn, err := p.dialOnce(ctx, network, h)
		closed := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fault.PortNotOpen)
		if !closed || last || pause.Wait(ctx) != nil {
			return conn, err
		}
	}
}

// dialOnce connects to a sandbox: directly on this machine, otherwise through its host. Only the host
// can reach a server on the sandbox's loopback interface, and it decides whether the proxy may. A route that
// may be stale also goes through the host, which checks the sandbox's ID and generation.
func (p *Proxy) dialOnce(ctx context.Context, network string, h *hop) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if h.route.IdlePause || !isLocal(h.route.HostIP) || h.route.HostPort != 0 && !p.routes.isConfirmed(h.id) {
		return p.hosts.tunnel(ctx, h.route, h.port)
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(h.route.SandboxIP, strconv.Itoa(h.port)))
	if !errors.Is(err, syscall.ECONNREFUSED) || h.port == guestPort || h.route.HostPort == 0 {
		return conn, err
	}
	conn, tunnelErr := p.hosts.tunnel(ctx, h.route, h.port)
	if code := fault.Of(tunnelErr); tunnelErr == nil || code == fault.PortLoopbackOnly || code == fault.TooManyRequests {
		return conn, tunnelErr
	}
	return nil, err
}

// errGenerationEnded is the cancellation cause of requests to a generation that has ended.
var errGenerationEnded = errors.New("the sandbox was paused, restored or terminated")

// handleError responds to a request that got no response from its sandbox.
func (p *Proxy) handleError(w http.ResponseWriter, r *http.Request, err error) {
	if v, ok := errors.AsType[*verbatim](err); ok && v.write(w) {
		return
	}
	h := hopOf(r.Context())
	h.failed.Store(true)
	interrupted := errors.Is(context.Cause(r.Context()), errGenerationEnded)
	if (h.e2b || h.route.AutoResume) && (interrupted || r.Context().Err() == nil) {
		switch route, err := p.refresh(context.WithoutCancel(r.Context()), h.id); {
		case err != nil:
		case route.AutoResume && (inPause(route) || route.Status == "RUNNING" && route.Generation != h.route.Generation):
			if h.resend = h.mayResend && !h.connected.Load(); h.resend {
				return
			}
			interrupted = true // the sandbox is still there for the client's next attempt
		case h.e2b && notRunning(route) != nil: // E2B's clients choose their error by whether the sandbox still runs
			p.reject(w, r, h.target, *notRunning(route))
			return
		}
	}
	switch {
	case interrupted:
		p.reject(w, r, h.target, rejection{http.StatusServiceUnavailable, "The sandbox was paused, restored or terminated during the request", retryAfterSeconds, fault.SandboxNotReady})
	case errors.Is(context.Cause(r.Context()), errRotated):
		p.reject(w, r, h.target, rejection{http.StatusForbidden, "The sandbox's tokens were rotated during the request", 0, fault.TrafficTokenRejected})
	case r.Context().Err() != nil:
		p.requests.WithLabelValues(fault.Cancelled.Name).Inc()
		panic(http.ErrAbortHandler) // the client disconnected
	default:
		// The cached route may be stale.
		p.routes.doubt(h.id)
		if rej, ok := hostRejection(err); ok {
			p.reject(w, r, h.target, rej)
			return
		}
		p.log.DebugContext(r.Context(), "no response from the sandbox", slog.String("sandbox_id", h.id), slog.Int("port", h.port), slog.String("error", err.Error()))
		message := "The sandbox is running but port is not open"
		if fault.Of(err) == fault.PortLoopbackOnly {
			message += fmt.Sprintf(": a server listens on loopback only. Bind it to 0.0.0.0, or expose it with `paddock sandbox update %s --port %d` (list every port that must stay reachable)", h.id, h.port)
		} else if h.port == desktopStreamPort {
			message += ". If this is a desktop's stream, it is closed: start it with `stream.start()`"
		}
		p.reject(w, r, h.target, rejection{http.StatusBadGateway, message, 0, fault.PortNotOpen})
	}
}

// desktopStreamPort is where E2B's desktop SDKs serve noVNC by default.
const desktopStreamPort = 6080

// hostRejection translates an error of the sandbox's host. ok is false if the port itself failed to
// respond.
func hostRejection(err error) (rej rejection, ok bool) {
	switch code := fault.Of(err); code {
	case fault.SandboxNotFound, fault.SandboxNotReady, fault.SandboxGone, fault.StaleGeneration:
		return rejection{http.StatusServiceUnavailable, "The sandbox was paused, restored or terminated during the request", retryAfterSeconds, fault.SandboxNotReady}, true
	case fault.TooManyRequests:
		return rejection{http.StatusTooManyRequests, "The sandbox has too many open connections", retryAfterSeconds, code}, true
	case fault.PeerUnavailable, fault.HostUnreachable, fault.TokenRejected:
		return rejection{http.StatusServiceUnavailable, "The sandbox's host is not responding", retryAfterSeconds, fault.HostUnreachable}, true
	}
	return rej, false
}

// routeChanged queues a check of the open requests to one sandbox, or to all.
func (p *Proxy) routeChanged(id string, all bool) {
	if !all && !p.streams.has(id) {
		return
	}
	select {
	case p.changes <- id:
	default: // the queue is full, so check every sandbox
		select {
		case p.overflow <- struct{}{}:
		default: // already pending
		}
	}
}

// handleChanges processes queued route changes until ctx ends.
func (p *Proxy) handleChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.overflow:
			for _, id := range p.streams.busy() {
				p.cancelStale(ctx, id)
			}
		case id := <-p.changes:
			ids := []string{id}
			if id == "" {
				ids = p.streams.busy()
			}
			for _, id := range ids {
				p.cancelStale(ctx, id)
			}
		}
	}
}

// cancelStale cancels the requests to a sandbox whose generation or tokens are no longer current.
func (p *Proxy) cancelStale(ctx context.Context, id string) {
	route, err := p.routes.get(ctx, id)
	switch {
	case err == nil && route.IdlePause && route.AutoResume && (inPause(route) || route.Status == "RUNNING"):
		// The host rejects an idle pause while a request is open, and itself closes the tunnels of a sandbox that stops.
		p.streams.cancelRotated(id, tokensOf(route, guestPort))
	case errors.Is(err, fault.SandboxNotFound), errors.Is(err, fault.HostRevoked), err == nil && route.Status != "RUNNING":
		p.streams.cancelExcept(id, -1, errGenerationEnded)
	case err == nil:
		p.streams.cancelExcept(id, route.Generation, errGenerationEnded)
		p.streams.cancelRotated(id, tokensOf(route, guestPort))
	}
}

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte {
	if p, ok := b.pool.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, 64<<10)
}

func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }
