package network

import (
	"net/netip"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/dnsproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const placeholderTTL = time.Minute

// resolvedUpstream reports whether only the upstream proxy needs the address of a name.
func resolvedUpstream(policy Policy, name netpolicy.Domain) bool {
	return policy.Proxied() && (policy.SendsName(name, 80) || policy.SendsName(name, 443))
}

// needsAddress reports whether the policy lists a port of a name that the egress proxy does not serve.
func needsAddress(policy Policy, name netpolicy.Domain) bool {
	return slices.ContainsFunc(policy.PortsOf(name), func(port uint16) bool { return port != 80 && port != 443 })
}

// placeholder answers for a name that the upstream proxy resolves, or that is recorded or replayed.
// The rules do not open the address: the egress proxy takes the
// connections to it, and finds the name in them.
func (r *resolver) placeholder(name netpolicy.Domain, qtype uint16) dnsproxy.Answer {
	if qtype != dns.TypeA {
		return dnsproxy.Answer{}
	}
	ip := netpolicy.Placeholder(name)
	r.answered.add(name, []netip.Addr{ip})
	header := dns.RR_Header{Name: dns.Fqdn(string(name)), Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: uint32(placeholderTTL.Seconds())}
	return dnsproxy.Answer{TTL: placeholderTTL, Records: []dns.RR{&dns.A{Hdr: header, A: ip.AsSlice()}}}
}
