package netpolicy

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ToProto returns the egress rules of a normalized policy for a host, or nil if it allows nothing.
func ToProto(c *client.NetworkConfig) *hostpb.Egress {
	if c == nil {
		return nil
	}
	e := &hostpb.Egress{Internet: c.AllowInternetAccess != nil && *c.AllowInternetAccess}
	if !e.GetInternet() && len(c.AllowOut) == 0 {
		return nil
	}
	e.Allow, e.AllowNames = splitEntries(c.AllowOut)
	e.Deny, e.DenyNames = splitEntries(c.DenyOut)
	for _, r := range c.Inject {
		e.Inject = append(e.Inject, &hostpb.InjectRule{Domain: r.Domain, Header: r.Header, Value: r.Value, Methods: r.Methods, Paths: r.Paths})
	}
	return e
}

// NeedsProxy reports whether only a host with the egress proxy can enforce e.
func NeedsProxy(e *hostpb.Egress) bool { return e.GetCheckNames() || len(e.GetInject()) > 0 }

// ToConfig is the inverse of ToProto.
func ToConfig(e *hostpb.Egress) *client.NetworkConfig {
	if e == nil {
		return nil
	}
	return &client.NetworkConfig{
		AllowInternetAccess: new(e.GetInternet()),
		AllowOut:            slices.Concat(e.GetAllow(), e.GetAllowNames()),
		DenyOut:             slices.Concat(e.GetDeny(), e.GetDenyNames()),
		Inject:              InjectionsOf(e),
	}
}

// InjectionsOf returns the injection rules of e.
func InjectionsOf(e *hostpb.Egress) (rules []client.InjectRule) {
	for _, r := range e.GetInject() {
		rules = append(rules, client.InjectRule{Domain: r.GetDomain(), Header: r.GetHeader(), Value: r.GetValue(), Methods: r.GetMethods(), Paths: r.GetPaths()})
	}
	return rules
}

func splitEntries(entries []string) (networks, names []string) {
	for _, s := range entries {
		if _, ok := parseNetwork(s); ok {
			networks = append(networks, s)
		} else {
			names = append(names, s)
		}
	}
	return networks, names
}

// addressRules returns a normalized policy without its domains.
func addressRules(c *client.NetworkConfig) Policy {
	parse := func(entries []string) (all outbound.Networks) {
		for _, s := range entries {
			n, _ := parseNetwork(s) // ToProto has selected those that parse
			all = append(all, n)
		}
		return all
	}
	e := ToProto(c)
	return Policy{Internet: e.GetInternet(), Allow: parse(e.GetAllow()), Deny: parse(e.GetDeny())}
}

// FromProto validates the policy that a host received.
func FromProto(r *hostpb.Egress) (*Policy, error) {
	if r == nil {
		return nil, nil // nil denies all egress
	}
	allow, err := parseNetworks(r.GetAllow())
	if err != nil {
		return nil, err
	}
	deny, err := parseNetworks(r.GetDeny())
	if err != nil {
		return nil, err
	}
	policy := &Policy{Internet: r.GetInternet(), Allow: allow, Deny: deny, CheckNames: r.GetCheckNames()}
	rules, err := normalizeInjects(InjectionsOf(r))
	if err != nil {
		return nil, err
	}
	for _, rule := range rules {
		policy.Inject = append(policy.Inject, Rule(rule))
	}
	var names []string
	for _, s := range r.GetAllowNames() {
		if e, ok := ParseEndpoint(s); ok {
			policy.AllowPorts = append(policy.AllowPorts, e)
		} else {
			names = append(names, s)
		}
	}
	if policy.AllowNames, err = parseDomains(names); err != nil {
		return nil, err
	}
	if policy.Override, err = parseOverride(r); err != nil {
		return nil, err
	}
	policy.DenyNames, err = parseDomains(r.GetDenyNames())
	return policy, err
}

func parseDomains(list []string) (all []Domain, err error) {
	for _, s := range list {
		d, ok := ParseDomain(s)
		if !ok {
			return nil, fault.New(fault.InvalidInput, "egress %.253q: must be a domain such as example.com or *.example.com", s)
		}
		all = append(all, d)
	}
	return all, nil
}

func parseNetworks(list []string) (all []netip.Prefix, err error) {
	for _, s := range list {
		p, err := netip.ParsePrefix(s)
		if err != nil || !p.Addr().Is4() {
			return nil, fault.New(fault.InvalidInput, "egress %.64q: must be an IPv4 network", s)
		}
		all = append(all, p)
	}
	return all, nil
}

// Encode normalizes a policy and returns the text that a run stores, which is empty for nil.
func Encode(c *client.NetworkConfig) (string, error) {
	c, err := Normalize(c)
	if c == nil || err != nil {
		return "", err
	}
	text, err := json.Marshal(c)
	return string(text), err
}

// Decode is the inverse of Encode.
func Decode(text string) (c *client.NetworkConfig, _ error) {
	if err := json.Unmarshal([]byte(cmp.Or(text, "null")), &c); err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "the stored network policy")
	}
	return c, nil
}
