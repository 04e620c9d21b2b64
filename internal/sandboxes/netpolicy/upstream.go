package netpolicy

import (
	"hash/fnv"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

// Upstream says how a host uses the company's proxy. The zero value stands for none.
type Upstream struct {
	All           bool                         // it serves every sandbox, and not only those with domains or injection rules
	ResolvesNames bool                         // it gets names, which the host does not resolve
	Bypass        func(host, port string) bool // reports whether a destination is reached directly
}

// UpstreamOf returns the Upstream of a host with these settings.
func UpstreamOf(e outbound.Exit) Upstream {
	return Upstream{All: e.Proxy != "", ResolvesNames: e.ResolvesNames, Bypass: e.Bypass()}
}

// Placeholders are the addresses that sandboxes get for names that only the upstream proxy resolves, and for
// those that are recorded or replayed. They are reserved for documentation, so no server has one.
var Placeholders = netip.MustParsePrefix("192.0.2.192/26")

// Placeholder returns the address of a name in Placeholders. Names mostly differ in it, because browsers
// share a connection between names with the same address.
func Placeholder(name Domain) netip.Addr {
	hash := fnv.New32a()
	hash.Write([]byte(name))
	ip := Placeholders.Addr().As4()
	ip[3] += 1 + byte(hash.Sum32()%62)
	return netip.AddrFrom4(ip)
}

// Proxied reports whether the sandbox's TCP connections to ports 80 and 443 pass its host's egress proxy.
func (p Policy) Proxied() bool {
	leaves := p.AllowsByDefault() || p.AllowsNames() || len(p.Allow) > len(p.Private())
	return !p.DeniesAll() && (len(p.Inject) > 0 || p.Downloads != nil || p.CheckNames && p.HasNames() || p.deniesAllowedName() || p.Upstream.All && leaves)
}

// AllowsName reports whether p allows a name on a port without listing its address.
func (p Policy) AllowsName(name Domain, port uint16) bool {
	return name != "" && (p.Lists(name, port) || p.AllowsByDefault() && !p.Denies(name))
}

// SendsName reports whether p allows a name on port 80 or 443, and the upstream proxy resolves it.
func (p Policy) SendsName(name Domain, port uint16) bool {
	// The proxy would complete a short name with its own search domains, and read 127.1 as an address.
	dot := strings.LastIndexByte(string(name), '.')
	qualified := dot > 0 && dot+1 < len(name) && name[dot+1] >= 'a'
	return p.Upstream.ResolvesNames && qualified && p.AllowsName(name, port) && !p.Bypasses(name, port)
}

// Bypasses reports whether the operator has exempted a name from the upstream proxy.
func (p Policy) Bypasses(name Domain, port uint16) bool {
	return p.Upstream.Bypass != nil && p.Upstream.Bypass(string(name), strconv.Itoa(int(port)))
}

// DeniesPublicNetworks reports whether a public address can be denied although p allows by default.
func (p Policy) DeniesPublicNetworks() bool { return slices.ContainsFunc(p.Deny, isPublic) }

// isPublic reports whether n has public addresses.
func isPublic(n netip.Prefix) bool {
	return n.Addr().Is4() && !outbound.Intranets.Covers(n) && !outbound.Blocked.Covers(n)
}
