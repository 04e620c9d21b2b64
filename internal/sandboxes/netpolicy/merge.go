package netpolicy

import (
	"cmp"
	"slices"

	"github.com/paddock-dev/paddock/client"
)

// Merge overlays a policy on a base, such as its template's: its settings win, and the lists are
// joined. If one of them is nil, Merge returns the other.
func Merge(base, over *client.NetworkConfig) *client.NetworkConfig {
	if base == nil || over == nil {
		return cmp.Or(over, base)
	}
	all := *base
	all.AllowInternetAccess = cmp.Or(over.AllowInternetAccess, base.AllowInternetAccess)
	all.AllowPublicTraffic = cmp.Or(over.AllowPublicTraffic, base.AllowPublicTraffic)
	all.MaskRequestHost = cmp.Or(over.MaskRequestHost, base.MaskRequestHost)
	all.AllowOut, all.DenyOut = slices.Concat(base.AllowOut, over.AllowOut), slices.Concat(base.DenyOut, over.DenyOut)
	all.Inject = slices.Concat(base.Inject, over.Inject)
	return &all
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
		base.DenyOut = slices.DeleteFunc(slices.Clone(base.DenyOut), func(entry string) bool { return entry == "0.0.0.0/0" })
	}
	return Merge(&base, &client.NetworkConfig{AllowInternetAccess: setup.AllowInternetAccess, AllowOut: setup.AllowOut, DenyOut: setup.DenyOut, Inject: setup.Inject})
}

// DefaultToInternet gives a request E2B's default of internet access, unless the request or its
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
