package create

import (
	"cmp"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/spec"
)

// e2bUser is the user that E2B's clients expect.
const e2bUser = "user"

// applyE2B fills in E2B's defaults where the request and the template leave a choice.
func (p *plan) applyE2B(t spec.StoredTemplate, userChosen bool) {
	if p.req.E2B == nil {
		return
	}
	if !userChosen {
		p.preferredUser = e2bUser
	}
	if t.Network != nil && len(t.Network.AllowOut) > 0 {
		return // the template has decided what is reachable
	}
	if policy := mergeNetwork(t.Network, p.req.Network); p.req.E2B.InternetByDefault && (policy == nil || policy.AllowInternetAccess == nil) {
		p.req.Network = mergeNetwork(p.req.Network, &client.NetworkConfig{AllowInternetAccess: new(true)})
	}
}

// inheritEgress keeps a snapshot's egress rules where the request's own network settings leave them
// unset. E2B's default would otherwise open the internet to the copy of a restricted sandbox.
func (p *plan) inheritEgress(was spec.StoredSnapshot) {
	from := was.Network
	if was.Current != nil {
		from = was.Current.Config
	}
	if from == nil {
		return
	}
	policy := *p.req.Network
	policy.AllowInternetAccess = cmp.Or(policy.AllowInternetAccess, from.AllowInternetAccess)
	if policy.AllowInternetAccess == nil && len(from.AllowOut) > 0 {
		policy.AllowInternetAccess = new(false)
	}
	if p.req.Network.AllowInternetAccess == nil && len(policy.AllowOut)+len(policy.DenyOut) == 0 {
		policy.AllowOut, policy.DenyOut = from.AllowOut, from.DenyOut
	}
	p.req.Network = &policy
}
