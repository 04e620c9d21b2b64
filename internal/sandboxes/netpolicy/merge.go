package netpolicy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// Everything is the entry that matches all destinations.
const Everything = "0.0.0.0/0"

// Merge overlays a policy on a base, such as its template's: its settings win, and the lists are
// joined. Its denials remove the allowed entries of the base that they cover, and what it allows removes the
// same entry from the denials of the base. If one of the policies is nil, Merge returns the other.
func Merge(base, over *client.NetworkConfig) *client.NetworkConfig {
	if base == nil || over == nil {
		return cmp.Or(over, base)
	}
	all := *base
	all.AllowInternetAccess = cmp.Or(over.AllowInternetAccess, base.AllowInternetAccess)
	all.AllowPublicTraffic = cmp.Or(over.AllowPublicTraffic, base.AllowPublicTraffic)
	all.MaskRequestHost = cmp.Or(over.MaskRequestHost, base.MaskRequestHost)
	all.AllowOut = slices.Concat(without(base.AllowOut, over.DenyOut, denialCovers), over.AllowOut)
	all.DenyOut = slices.Concat(without(base.DenyOut, over.AllowOut, sameEntry), over.DenyOut)
	all.Inject = slices.Concat(base.Inject, over.Inject)
	return &all
}

// KeepDenials returns a policy that replaces another, with the denials of that one if it has no list of its own.
func KeepDenials(replaced, c *client.NetworkConfig) *client.NetworkConfig {
	if replaced == nil || c == nil || c.DenyOut != nil {
		return c
	}
	kept := *c
	kept.DenyOut = without(replaced.DenyOut, append([]string{Everything}, c.AllowOut...), sameEntry)
	return &kept
}

// without returns the entries of list that none of others removes.
func without(list, others []string, removes func(other, entry string) bool) []string {
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return removes(other, entry) })
	})
}

// covers reports whether all destinations of the entry inner are in outer. It does not compare names with networks.
func covers(outer, inner string) bool {
	wide, isNetwork := parseNetwork(outer)
	if narrow, ok := parseNetwork(inner); ok || isNetwork {
		return ok && isNetwork && wide.Bits() <= narrow.Bits() && wide.Contains(narrow.Addr())
	}
	name, ok := ParseDomain(outer)
	return ok && domainOf(inner).In([]Domain{name})
}

func denialCovers(denied, allowed string) bool {
	return denied == Everything || covers(denied, allowed)
}

func sameEntry(a, b string) bool { return covers(a, b) && covers(b, a) }

// domainOf returns the domain of an entry, without its port.
func domainOf(entry string) Domain {
	host, _, _ := strings.Cut(entry, ":")
	name, _ := ParseDomain(host)
	return name
}

// AllowFirst translates a policy in which an allowed entry beats every denial, as in E2B's API. It leaves out the denials
// that have no effect there.
func AllowFirst(c *client.NetworkConfig) *client.NetworkConfig {
	if c == nil {
		return nil
	}
	translated := *c
	translated.DenyOut = without(c.DenyOut, c.AllowOut, covers)
	return &translated
}

// WithoutPublic returns a policy, which may be nil, without the allowed entries that lead to the internet.
func WithoutPublic(c *client.NetworkConfig) *client.NetworkConfig {
	if c == nil {
		return nil
	}
	private := *c
	private.AllowOut = slices.DeleteFunc(slices.Clone(c.AllowOut), func(entry string) bool {
		n, ok := parseNetwork(entry)
		return !ok || isPublic(n)
	})
	return &private
}

// HasInternet reports whether a policy allows public addresses in general.
func HasInternet(c *client.NetworkConfig) bool { return addressRules(c).AllowsByDefault() }

// ForBuild returns the policy of a build's sandbox, which has internet access by default and never
// accepts public traffic.
func ForBuild(c *client.NetworkConfig) *client.NetworkConfig {
	return Merge(withInternet(c), &client.NetworkConfig{AllowPublicTraffic: new(false)})
}

// ForSetup returns a run's policy while its setup runs: the agent's, with the setup's egress rules.
func ForSetup(agent, setup *client.NetworkConfig) *client.NetworkConfig {
	if agent == nil || setup == nil {
		return cmp.Or(setup, agent)
	}
	base := *agent
	if HasInternet(setup) { // this entry only turns the agent's policy into an allow list
		base.DenyOut = slices.DeleteFunc(slices.Clone(base.DenyOut), func(entry string) bool { return entry == Everything })
	}
	return Merge(&base, &client.NetworkConfig{AllowInternetAccess: setup.AllowInternetAccess, AllowOut: setup.AllowOut, DenyOut: setup.DenyOut, Inject: setup.Inject})
}

// DefaultToInternet gives a request internet access, unless the request or its
// template decides that, or the template has an allow list.
func DefaultToInternet(template, request *client.NetworkConfig) *client.NetworkConfig {
	if template != nil && (len(template.AllowOut) > 0 || template.AllowInternetAccess != nil) {
		return request
	}
	return withInternet(request)
}

func withInternet(c *client.NetworkConfig) *client.NetworkConfig {
	return Merge(&client.NetworkConfig{AllowInternetAccess: new(true)}, c)
}

// InheritEgress fills in the egress rules that request, which must not be nil, leaves unset.
func InheritEgress(from, request *client.NetworkConfig) *client.NetworkConfig {
	if from == nil {
		return request
	}
	policy := *request
	policy.AllowInternetAccess = cmp.Or(policy.AllowInternetAccess, from.AllowInternetAccess)
	if policy.AllowInternetAccess == nil && len(from.AllowOut) > 0 {
		policy.AllowInternetAccess = new(false)
	}
	if request.AllowInternetAccess == nil && len(policy.AllowOut)+len(policy.DenyOut) == 0 {
		policy.AllowOut, policy.DenyOut = from.AllowOut, from.DenyOut
		if len(policy.Inject) == 0 {
			policy.Inject = from.Inject
		}
	}
	return &policy
}
