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
// includes it.
//
// Of the entries that match a destination, the most specific one decides. A name is more specific than a network,
// and a denial wins a tie.
type Policy struct {
	Internet bool              `json:"internet,omitempty"` // every public address
	Allow    outbound.Networks `json:"allow,omitempty"`
	Deny     outbound.Networks `json:"deny,omitempty"`
	// AllowNames allow the public addresses that the sandbox resolves them to. DenyNames do not resolve
	// and, except for wildcards, their addresses are blocked.
	AllowNames []Domain `json:"allow_names,omitempty"`
	DenyNames  []Domain `json:"deny_names,omitempty"`
	// AllowPorts are like AllowNames, for one TCP port each.
	AllowPorts []Endpoint `json:"allow_ports,omitempty"`
	// Override limits where the names from the sandbox's template may lead.
	Override Override `json:"override,omitzero"`
	DNS      DNS      `json:"-"`
	Upstream Upstream `json:"-"`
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
	return (p.Internet || slices.ContainsFunc(p.Allow, all)) && !slices.ContainsFunc(p.Deny, all)
}

// ListsName reports whether an entry without a port allows name, and is more specific than any that denies it.
func (p Policy) ListsName(name Domain) bool {
	return name.bestMatch(p.AllowNames...) > name.bestMatch(p.DenyNames...)
}

// Denies reports whether name is denied, apart from the ports that PortsOf returns.
func (p Policy) Denies(name Domain) bool { return name.In(p.DenyNames) && !p.ListsName(name) }

// deniesAllowedName reports whether a denied domain overrides an entry of AllowNames.
func (p Policy) deniesAllowedName() bool {
	return slices.ContainsFunc(p.DenyNames, func(name Domain) bool { return name.In(p.AllowNames) })
}

// Resolves reports whether a query for name may leave the host.
func (p Policy) Resolves(name Domain) bool {
	return p.ListsName(name) || len(p.PortsOf(name)) > 0 || !p.Denies(name) && (p.AllowsByDefault() || !p.AllowsNames())
}

// DeniesAll reports whether p denies all egress.
func (p Policy) DeniesAll() bool { return !p.Internet && len(p.Allow) == 0 && !p.AllowsNames() }
