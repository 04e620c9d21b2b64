package serve

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Balancers are the networks of the load balancers whose forwarding headers are trusted.
type Balancers []netip.Prefix

// Sent reports whether r came directly from a trusted load balancer.
func (b Balancers) Sent(r *http.Request) bool {
	peer, ok := parseForwarded(r.RemoteAddr)
	return ok && b.contain(peer)
}

func (b Balancers) contain(a netip.Addr) bool {
	return slices.ContainsFunc(b, func(p netip.Prefix) bool { return p.Contains(a) })
}

// WithClientAddress gives next the client's address as the RemoteAddr of a trusted balancer's requests.
// Each hop appends to X-Forwarded-For and a client can write anything there, so the client is the last
// entry that is not a trusted balancer.
func (b Balancers) WithClientAddress(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if b.Sent(r) {
			r = r.WithContext(r.Context()) // a copy
			rest := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
			for rest != "" {
				comma := strings.LastIndexByte(rest, ',')
				hop, ok := parseForwarded(rest[comma+1:])
				if !ok {
					break
				}
				if r.RemoteAddr, rest = netip.AddrPortFrom(hop, 0).String(), rest[:max(comma, 0)]; !b.contain(hop) {
					break
				}
			}
		}
		next.ServeHTTP(w, r)
	})
}

// parseForwarded parses an IP address with an optional port.
func parseForwarded(text string) (netip.Addr, bool) {
	text = strings.TrimSpace(text)
	a, err := netip.ParseAddr(text)
	if err != nil {
		var withPort netip.AddrPort
		withPort, err = netip.ParseAddrPort(text)
		a = withPort.Addr()
	}
	return a.Unmap().WithZone(""), err == nil
}
