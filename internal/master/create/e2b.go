package create

import (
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
	if policy := mergeNetwork(t.Network, p.req.Network); p.req.E2B.InternetByDefault && (policy == nil || policy.AllowInternetAccess == nil) {
		p.req.Network = mergeNetwork(p.req.Network, &client.NetworkConfig{AllowInternetAccess: new(true)})
	}
}
