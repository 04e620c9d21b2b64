package netpolicy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

const (
	maxEgressEntries = 256 // entries of allowOut and of denyOut
	maxMask          = 253
)

// hostMask matches a host name with an optional port.
var hostMask = lazyregexp.New(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*(:[0-9]{1,5})?$`)

// Normalize validates a policy, which may be nil, and returns its canonical form.
func Normalize(config *client.NetworkConfig) (_ *client.NetworkConfig, err error) {
	if config == nil {
		return nil, nil
	}
	c := *config
	if len(c.MaskRequestHost) > maxMask || !hostMask.MatchString(strings.ReplaceAll(c.MaskRequestHost, "${PORT}", "1")) && c.MaskRequestHost != "" {
		return nil, fault.New(fault.InvalidInput, "cube_network_config.maskRequestHost %.300q: must be a host with an optional port; ${PORT} stands for the sandbox's port", c.MaskRequestHost)
	}
	if c.AllowOut, err = normalizeEntries("allowOut", c.AllowOut); err != nil {
		return nil, err
	}
	for _, a := range c.AllowOut {
		if p, ok := parseNetwork(a); ok && outbound.Unroutable.Covers(p) {
			return nil, fault.New(fault.InvalidInput, "allowOut %s: sandboxes can never reach loopback, link-local or multicast addresses", a)
		}
	}
	if c.DenyOut, err = normalizeEntries("denyOut", c.DenyOut); err != nil {
		return nil, err
	}
	translated, err := fromCubeRules(&c)
	if err != nil {
		return nil, err
	}
	c.Rules = nil
	rules := slices.Concat(translated, c.Inject)
	for i, r := range rules {
		rules[i] = encodeBasic(r)
	}
	c.Inject, err = normalizeInjects(rules)
	return &c, err
}

// normalizeEntries normalizes a list of domains, IPv4 addresses and networks. Sandboxes have no IPv6, so
// denying it does nothing and allowing it is an error.
func normalizeEntries(field string, list []string) (all []string, err error) {
	if len(list) > maxEgressEntries {
		return nil, fault.New(fault.InvalidInput, "%s has %d entries; the limit is %d", field, len(list), maxEgressEntries)
	}
	for _, s := range list {
		p, ok := parseNetwork(s)
		name, named := ParseDomain(s)
		endpoint, withPort := ParseEndpoint(s)
		switch {
		case withPort && field == "allowOut":
			all = append(all, endpoint.String())
		case named:
			all = append(all, string(name))
		case !ok:
			return nil, malformedEntry(field, s)
		case p.Addr().Is4():
			all = append(all, p.Masked().String())
		case field == "allowOut":
			return nil, fault.New(fault.Unsupported, "allowOut %s: sandboxes have no IPv6", s)
		}
	}
	return all, nil
}

func parseNetwork(s string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), true
	}
	p, err := netip.ParsePrefix(s)
	return p, err == nil && !p.Addr().Is4In6()
}

// IsDestination reports whether s is one domain name, NAME:PORT or IPv4 address. Only such text from a sandbox
// may be suggested for a command line.
func IsDestination(s string) bool {
	d, named := ParseDomain(s)
	if e, ok := ParseEndpoint(s); ok {
		d, named = e.Name, true
	}
	p, ok := parseNetwork(s)
	return named && !d.Wildcard() && s[0] != '-' || ok && p.Addr().Is4() && p.IsSingleIP()
}
