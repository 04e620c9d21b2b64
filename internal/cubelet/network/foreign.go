package network

import (
	"context"

	"github.com/paddock-dev/paddock/internal/cubelet/network/firewall"
)

// Blocks returns the chains of other firewalls that drop the traffic of this
// pool's sandboxes. It does not need Open.
func (p *Pool) Blocks(ctx context.Context) ([]firewall.Block, error) {
	name, _ := uplink()
	return firewall.Check(ctx, firewall.Path{
		Link: p.link(firstSlot), Uplink: name, ResolverPort: resolverPort,
		Sandbox: p.address(firstSlot), Gateway: p.Gateway(), Remote: anyPublicAddress,
	})
}
