package create

import (
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// applyE2B allows the internet, as E2B does, where the request and the template leave a choice. It
// changes the request, so that the choice is stored.
func (p *plan) applyE2B(t spec.StoredTemplate) {
	if p.req.E2B != nil && p.req.E2B.InternetByDefault {
		p.req.Network = netpolicy.DefaultToInternet(t.Network, p.req.Network)
	}
}
