package egressproxy

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// target is where the proxy connects: to ip if that is valid, and otherwise to what it resolves name to.
type target struct {
	name netpolicy.Domain
	ip   netip.Addr
	port uint16
}

// route returns the target of traffic that the sandbox sent to dialed under name, which may be empty.
// Whenever the name decides, the sandbox's choice of address is ignored.
func (c *config) route(name netpolicy.Domain, dialed netip.AddrPort) (target, error) {
	p := &c.Policy
	byName, byAddress := target{name: name, port: dialed.Port()}, target{ip: dialed.Addr(), port: dialed.Port()}
	switch {
	case p.Freezes(name): // A replay resolves no name, so in neither mode can an address rule allow one.
		if p.AllowsName(name, dialed.Port()) {
			return byName, nil
		}
	case c.decrypts(name, dialed), p.Downloads != nil && name != "": // A live name must not lead to an address of the sandbox's choice.
		if p.Resolves(name) {
			return byName, nil
		}
	case p.Downloads != nil && !p.ListsAddress(dialed.Addr()):
		if p.Reaches(dialed.Addr()) || netpolicy.Placeholders.Contains(dialed.Addr()) {
			return target{}, errFrozen
		}
	case c.routesByName(name, dialed):
		return byName, nil
	case c.isPlaceholder(dialed.Addr()) && (name == "" || c.allowsAnyName(dialed.Addr()) && !p.Bypasses(name, dialed.Port())):
		return target{}, errNameless
	case c.allowsAnyName(dialed.Addr()):
		return byAddress, nil
	case name != "" && p.ListsAddress(dialed.Addr()) && p.Reaches(dialed.Addr()) && !p.Denies(name):
		return target{name, dialed.Addr(), dialed.Port()}, nil
	case p.Lists(name, dialed.Port()):
		return byName, nil
	case !p.Reaches(dialed.Addr()):
	case name == "":
		return byAddress, nil
	case p.Resolves(name) && !p.Denies(name):
		return byName, nil
	}
	return target{}, errPolicy
}

// isPlaceholder reports whether ip only stands for a name that the upstream proxy resolves.
func (c *config) isPlaceholder(ip netip.Addr) bool {
	return c.Policy.Upstream.ResolvesNames && netpolicy.Placeholders.Contains(ip)
}

// routesByName reports whether the settings of the upstream proxy treat an allowed name differently from an address.
func (c *config) routesByName(name netpolicy.Domain, dialed netip.AddrPort) bool {
	p, port := &c.Policy, dialed.Port()
	return !outbound.Private(dialed.Addr()) && (p.SendsName(name, port) || p.Upstream.All && p.AllowsName(name, port) && p.Bypasses(name, port))
}

func (c *config) decrypts(name netpolicy.Domain, dialed netip.AddrPort) bool {
	return dialed.Port() == httpsPort && (c.Policy.Inject.Covers(name) || c.Policy.Freezes(name))
}

// allowsAnyName reports whether the address rules allow ip, and no denied domain can override them.
func (c *config) allowsAnyName(ip netip.Addr) bool {
	return c.Policy.Reaches(ip) && len(c.Policy.DenyNames) == 0
}

// ignoresNames reports whether all connections to dialed pass unchanged.
func (c *config) ignoresNames(dialed netip.AddrPort) bool {
	return c.Policy.Downloads == nil && c.allowsAnyName(dialed.Addr()) && (dialed.Port() == httpPort || len(c.Policy.Inject) == 0)
}

// reachesResolved reports whether the policy allows ip, to which the target's name, if any, resolved through aliases.
func (c *config) reachesResolved(to target, aliases []netpolicy.Domain, ip netip.Addr) bool {
	p := &c.Policy
	if p.Lists(to.name, to.port) {
		return p.NameReaches(to.name, ip)
	}
	return p.Reaches(ip) && !p.Denies(to.name) && !slices.ContainsFunc(aliases, p.Denies)
}

// checkFixedRules refuses what no policy can allow, beyond outbound.Blocked: the host, sandboxes and the control plane.
func (s *server) checkFixedRules(to netip.AddrPort) error {
	ip := to.Addr()
	isTarget := func(a netip.AddrPort) bool { return a.Addr().Unmap() == ip && a.Port() == to.Port() }
	if s.Subnet.Contains(ip) || slices.ContainsFunc(s.Plane, isTarget) || outbound.Intranets.Contains(ip) && slices.Contains(s.ControlPorts, to.Port()) {
		return errAddress
	}
	switch routes, err := netlink.RouteGet(ip.AsSlice()); {
	case errors.Is(err, unix.ENETUNREACH): // not the host's address, and the upstream proxy may have a route
	case err != nil || len(routes) == 0:
		return errConnect
	case routes[0].Type != unix.RTN_UNICAST:
		return errAddress
	}
	return nil
}
