// Package netpolicy parses, validates, merges, authorizes and evaluates the network policies of
// sandboxes, builds, runs and setups. It does no I/O.
//
// A request's client.NetworkConfig passes through Normalize, Merge and Authorize. ToProto sends the
// result to a host, where FromProto yields the Policy to enforce.
package netpolicy

import (
	"net/netip"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

// Policy is the egress policy of a sandbox. The zero value denies everything.
//
// No policy allows access to the host, other sandboxes, link-local and cloud metadata addresses, the
// control plane's addresses, or its ports in private networks. A private
// network is reachable only through an Allow entry that lies within it; neither Internet nor a wider entry
// includes it. Allow takes precedence over Deny.
type Policy struct {
	Internet bool              `json:"internet,omitempty"` // every public address
	Allow    outbound.Networks `json:"allow,omitempty"`
	Deny     outbound.Networks `json:"deny,omitempty"`
	// AllowNames allow the public addresses that the sandbox resolves them to. DenyNames do not resolve
	// and, except for wildcards, their addresses are blocked. AllowNames take precedence.
	AllowNames []Domain `json:"allow_names,omitempty"`
	DenyNames  []Domain `json:"deny_names,omitempty"`
	// AllowPorts are like AllowNames, for one TCP port each.
	AllowPorts []Endpoint `json:"allow_ports,omitempty"`
	DNS        DNS        `json:"-"`
	Upstream   Upstream   `json:"-"`
	// CheckNames enforces domains by Host and SNI on ports 80 and 443, instead of by address.
	CheckNames bool  `json:"check_names,omitempty"`
	Inject     Rules `json:"inject,omitempty"`
	// Downloads is fixed when the sandbox is created, so its host adds it to each policy.
	Downloads *Downloads `json:"downloads,omitempty"`
}

// DNS configures a sandbox's resolver.
type DNS struct {
	Servers     []netip.Addr // from the create request; untrusted
	HostServers []netip.Addr // the host's servers, used if Servers is empty
	StateFile   string       // optional; persists resolved addresses across a restart or a pause
}

// UsesResolver reports whether the sandbox must use its host's resolver. It must if p has domain names, or if p
// allows the internet but no name server is reachable, as when the host's server listens on loopback, or
// only the upstream proxy resolves names.
func (p Policy) UsesResolver() bool {
	if p.HasNames() {
		return !p.DeniesAll()
	}
	if p.Upstream.ResolvesNames && p.AllowsByDefault() && p.Proxied() {
		return true
	}
	return p.AllowsByDefault() && len(p.DNS.Servers) == 0 && len(p.DNS.HostServers) > 0 && !slices.ContainsFunc(p.DNS.HostServers, p.Reaches)
}

// HasNames reports whether p allows, denies or records domains.
func (p Policy) HasNames() bool { return p.AllowsNames() || len(p.DenyNames) > 0 || p.Downloads != nil }

// AllowsNames reports whether the allow list has a domain, with or without a port.
func (p Policy) AllowsNames() bool { return len(p.AllowNames)+len(p.AllowPorts) > 0 }

// AllowsByDefault reports whether public addresses are reachable unless denied.
func (p Policy) AllowsByDefault() bool {
	all := func(n netip.Prefix) bool { return n.Bits() == 0 }
	return slices.ContainsFunc(p.Allow, all) || p.Internet && !slices.ContainsFunc(p.Deny, all)
}

// Denies reports whether name is denied and not also allowed without a port.
func (p Policy) Denies(name Domain) bool {
	return name.In(p.DenyNames) && !name.In(p.AllowNames)
}

// Resolves reports whether a query for name may leave the host.
func (p Policy) Resolves(name Domain) bool {
	return name.In(p.AllowNames) || len(p.PortsOf(name)) > 0 || !p.Denies(name) && (p.AllowsByDefault() || !p.AllowsNames())
}

// DeniesAll reports whether p denies all egress.
func (p Policy) DeniesAll() bool { return !p.Internet && len(p.Allow) == 0 && !p.AllowsNames() }

// Reaches reports whether p's address rules allow ip. It ignores names and ports.
func (p Policy) Reaches(ip netip.Addr) bool {
	switch {
	case !ip.Is4() || outbound.Blocked.Contains(ip):
		return false
	case outbound.Intranets.Contains(ip):
		return p.Private().Contains(ip)
	}
	return p.Allow.Contains(ip) || p.Internet && !p.Deny.Contains(ip)
}

// Private returns the entries of Allow that open private addresses. The firewall admits, and
// Authorize checks, exactly these.
func (p Policy) Private() outbound.Networks {
	return slices.DeleteFunc(slices.Clone(p.Allow), func(n netip.Prefix) bool { return !outbound.Intranets.Covers(n) })
}
