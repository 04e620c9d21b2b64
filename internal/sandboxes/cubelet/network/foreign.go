package network

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/firewallcheck"
)

// Blocks returns the chains of other firewalls that drop the traffic of this
// pool's sandboxes. It does not need Open.
func (p *Pool) Blocks(ctx context.Context) ([]firewallcheck.Block, error) {
	name, _ := uplink()
	return firewallcheck.Check(ctx, firewallcheck.Path{
		Link: p.link(firstSlot), Uplink: name, ResolverPort: resolverPort, ProxyPort: proxyPort,
		Sandbox: p.address(firstSlot), Gateway: p.Gateway(), Remote: anyPublicAddress,
	})
}
