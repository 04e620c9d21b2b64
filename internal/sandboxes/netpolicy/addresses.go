package netpolicy

import (
	"net/netip"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

// longestMatch returns the length of the most specific network that contains ip, or -1.
func longestMatch(list outbound.Networks, ip netip.Addr) int {
	bits := -1
	for _, n := range list {
		if n.Contains(ip) {
			bits = max(bits, n.Bits())
		}
	}
	return bits
}

// ListsAddress reports whether a network of the allow list decides for ip. 0.0.0.0/0 only means the internet, and does not count.
func (p Policy) ListsAddress(ip netip.Addr) bool {
	return longestMatch(p.Allow, ip) > max(0, longestMatch(p.Deny, ip))
}

// Reaches reports whether p's address rules allow ip. It ignores names and ports.
func (p Policy) Reaches(ip netip.Addr) bool {
	switch {
	case !ip.Is4() || outbound.Blocked.Contains(ip):
		return false
	case outbound.Intranets.Contains(ip):
		return p.ListsAddress(ip) && p.Private().Contains(ip)
	}
	return p.ListsAddress(ip) || p.AllowsByDefault() && !p.Deny.Contains(ip)
}

// NameReaches reports whether an allowed name may lead to ip. The owner of a domain controls its addresses, so a
// name opens no private address.
func (p Policy) NameReaches(name Domain, ip netip.Addr) bool {
	if !ip.Is4() || outbound.Private(ip) {
		return p.Reaches(ip)
	}
	return !p.Override.AppliesTo(name) || longestMatch(p.Override.Networks, ip) < max(0, longestMatch(p.Allow, ip))
}

// Private returns the entries of Allow that lie within a private range.
func (p Policy) Private() outbound.Networks {
	return slices.DeleteFunc(slices.Clone(p.Allow), func(n netip.Prefix) bool { return !outbound.Intranets.Covers(n) })
}

// Listed returns the addresses for which ListsAddress is true, as networks that do not overlap. The firewall admits, and
// Authorize checks, exactly those in private. Any private addresses in public stay closed.
func (p Policy) Listed() (private, public outbound.Networks) {
	for i, n := range p.Allow {
		if n.Bits() == 0 || slices.Contains(p.Allow[:i], n) {
			continue
		}
		narrower := slices.DeleteFunc(slices.Concat(p.Deny, p.Allow), func(other netip.Prefix) bool { return other.Bits() <= n.Bits() })
		switch {
		case slices.Contains(p.Deny, n):
		case outbound.Intranets.Covers(n):
			private = append(private, subtract(n, narrower)...)
		default:
			public = append(public, subtract(n, narrower)...)
		}
	}
	return private, public
}

// subtract returns the parts of n that are in none of holes.
func subtract(n netip.Prefix, holes outbound.Networks) outbound.Networks {
	holes = slices.DeleteFunc(slices.Clone(holes), func(hole netip.Prefix) bool { return !hole.Overlaps(n) })
	switch {
	case len(holes) == 0:
		return outbound.Networks{n}
	case holes.Covers(n):
		return nil
	}
	lower := netip.PrefixFrom(n.Masked().Addr(), n.Bits()+1)
	upper := lower.Addr().As4()
	upper[n.Bits()/8] |= 0x80 >> (n.Bits() % 8)
	return append(subtract(lower, holes), subtract(netip.PrefixFrom(netip.AddrFrom4(upper), n.Bits()+1), holes)...)
}
