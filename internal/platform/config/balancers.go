package config

import "net/netip"

// TrustedNetworks returns the valid entries of trusted_balancers.
func (c *Config) TrustedNetworks() (list []netip.Prefix) {
	for _, text := range c.TrustedBalancers {
		if p, ok := parseNetwork(text); ok {
			list = append(list, p)
		}
	}
	return list
}

func (c *Config) checkBalancers(k *checker) {
	for _, text := range c.TrustedBalancers {
		_, ok := parseNetwork(text)
		k.require(ok, "trusted_balancers", text, "must be an IP address, or a network such as 10.0.0.0/24")
	}
}

// parseNetwork parses a network in CIDR notation, or one address.
func parseNetwork(text string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()), a.Zone() == ""
	}
	p, err := netip.ParsePrefix(text)
	return p, err == nil && !p.Addr().Is4In6() // which would match nothing
}
