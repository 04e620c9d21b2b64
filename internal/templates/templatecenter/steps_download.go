package templatecenter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const (
	addTimeout      = time.Minute // to connect, and for the headers; the build's timeout bounds the body
	addMaxRedirects = 10
	addMaxHeader    = 1 << 20
)

// newAddClient returns the client for the URLs of ADD, which obeys the build's network policy. It
// is outside the firewall that keeps sandboxes from each other and from the control plane, so only
// the operator's policies open private addresses to it.
func newAddClient(owner string, network *client.NetworkConfig) (*http.Client, error) {
	policy, err := netpolicy.FromProto(netpolicy.ToProto(netpolicy.ForBuild(network)))
	if err != nil {
		return nil, err
	}
	policy = cmp.Or(policy, &netpolicy.Policy{})
	guard := outbound.Guard{
		ResolveProxied: owner != tenant.OperatorOwner,
		Allows:         func(_ string, ip netip.Addr) bool { return owner == tenant.OperatorOwner && policy.Reaches(ip) },
		// The name is resolved again to connect, possibly to addresses that policyTransport did not see.
		Denies: func(address string, ip netip.Addr) bool {
			return !policy.Reaches(ip) && !policy.ListsEndpoint(address) && (!policy.AllowsByDefault() || len(policy.Deny) > 0)
		},
		Reject: func(address string, ip netip.Addr) error {
			if !outbound.Private(ip) {
				return fmt.Errorf("the build's network policy does not allow %s at %s", address, ip)
			}
			return fmt.Errorf("%s is not a public address: download the file in a RUN step, with --build-allow-out", address)
		},
	}
	base := &http.Transport{
		DisableKeepAlives: true, DisableCompression: true, // a .tar.gz may be sent with a Content-Encoding
		TLSHandshakeTimeout: addTimeout, ResponseHeaderTimeout: addTimeout, MaxResponseHeaderBytes: addMaxHeader,
	}
	return &http.Client{Transport: policyTransport{policy, guard.Transport(base, addTimeout)}, CheckRedirect: followAddRedirect}, nil
}

// followAddRedirect keeps a URL's query and credentials from other servers.
func followAddRedirect(r *http.Request, via []*http.Request) error {
	if len(via) > addMaxRedirects {
		return errors.New("too many redirects")
	}
	r.Header.Del("Referer")
	if first := via[0].URL; r.URL.Scheme != first.Scheme || r.URL.Host != first.Host {
		r.Header.Del("Authorization")
	}
	return nil
}

// policyTransport applies a network policy to the host of each request.
type policyTransport struct {
	policy *netpolicy.Policy
	next   http.RoundTripper
}

func (t policyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !t.allows(r.Context(), r.URL) {
		return nil, fmt.Errorf("the build's network policy does not allow %s", r.URL.Hostname())
	}
	return t.next.RoundTrip(r)
}

func (t policyTransport) allows(ctx context.Context, u *url.URL) bool {
	p, host := t.policy, u.Hostname()
	if _, err := netip.ParseAddr(host); err != nil {
		name, ok := netpolicy.ParseDomain(host)
		if p.DeniesAll() || !ok && p.HasNames() || !p.Resolves(name) {
			return false
		}
		if p.ListsEndpoint(proxywire.HostPort(u)) {
			return true
		}
		if p.Denies(name) { // it resolves for another port
			return false
		}
		if p.AllowsByDefault() && !p.DeniesPublicNetworks() && outbound.ProxyResolvesNames() { // the guard checks a direct connection
			return true
		}
	}
	if p.AllowsByDefault() && len(p.Deny) == 0 {
		return true
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	return err == nil && !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return !p.Reaches(ip.Unmap()) })
}
