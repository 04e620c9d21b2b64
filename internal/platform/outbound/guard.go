package outbound

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// Guard decides which private addresses a client may reach. An address is a URL's host, usually with
// its port.
type Guard struct {
	// Allows reports whether address may lead to the private ip. If ip is the zero value, it reports
	// whether address may lead to any.
	Allows func(address string, ip netip.Addr) bool
	// Denies, if set, reports whether a direct connection to address may not use the public ip.
	Denies func(address string, ip netip.Addr) bool
	// Reject returns the error for an address that may not.
	Reject func(address string, ip netip.Addr) error
	// ResolveProxied checks the names in requests that go through an HTTP proxy, and fails those that
	// are not allowed by name and do not resolve here. Otherwise only IP literals are checked. Either
	// way the proxy resolves the name itself, and may get another result. Exit.ResolvesNames turns it off.
	ResolveProxied bool
}

// Check returns an error unless address may lead to ip.
func (g Guard) Check(address string, ip netip.Addr) error {
	if ip = ip.Unmap().WithZone(""); !Private(ip) || g.Allows(address, ip) {
		return nil
	}
	return g.Reject(address, ip)
}

// CheckLiteral is Check for an address whose host is an IP literal. It accepts every name.
func (g Guard) CheckLiteral(address string) error {
	if ip, err := netip.ParseAddr((&url.URL{Host: address}).Hostname()); err == nil {
		return g.Check(address, ip)
	}
	return nil
}

func (g Guard) checkProxied(ctx context.Context, u *url.URL) error {
	address := proxywire.HostPort(u)
	if !g.ResolveProxied || g.Allows(address, netip.Addr{}) {
		return g.CheckLiteral(address)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
	for _, ip := range ips {
		err = cmp.Or(err, g.Check(address, ip))
	}
	return err
}

// Transport is an http.RoundTripper for URLs from untrusted input. It checks each address just before
// it connects, so neither a redirect nor a changing DNS record gets past it.
type Transport struct {
	// Unchecked connects to the operator's HTTP proxy, and can serve URLs that the operator chose. It has
	// its own pool, so that no other request reuses an unchecked connection.
	Unchecked *Routed

	checked *http.Transport
	guard   Guard
}

// Transport returns a guarded transport with the settings of base, which it takes over. It sets
// base's dialer, and passes it to Route.
func (g Guard) Transport(base *http.Transport, dialTimeout time.Duration) *Transport {
	base.DialContext = (&net.Dialer{Timeout: dialTimeout}).DialContext
	routed := Route(base)
	g.ResolveProxied = g.ResolveProxied && !routed.resolvesNames
	checked := base.Clone()
	checked.Proxy = nil
	checked.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		d := net.Dialer{Timeout: dialTimeout, Control: func(_, resolved string, _ syscall.RawConn) error {
			to, _ := netip.ParseAddrPort(resolved) // an invalid address counts as private
			if ip := to.Addr().Unmap(); g.Denies != nil && !Private(ip) && g.Denies(address, ip) {
				return g.Reject(address, ip)
			}
			return g.Check(address, to.Addr())
		}}
		return d.DialContext(ctx, network, address)
	}
	return &Transport{Unchecked: routed, checked: checked, guard: g}
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if proxy, err := t.Unchecked.Proxy(r); err == nil && proxy == nil {
		return t.checked.RoundTrip(r)
	}
	if err := t.guard.checkProxied(r.Context(), r.URL); err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	return t.Unchecked.RoundTrip(r)
}

// CloseIdleConnections closes the idle connections of both pools.
func (t *Transport) CloseIdleConnections() {
	t.checked.CloseIdleConnections()
	t.Unchecked.CloseIdleConnections()
}
