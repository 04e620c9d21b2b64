package create

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/volumes"
)

func hasVolumes(r client.SandboxCreateRequest) bool { return len(r.NamedVolumes) > 0 }

func (p *plan) volumes() volumes.Mounts {
	return volumes.Mounts{Tenant: p.owner, List: p.req.NamedVolumes}
}

// require adds what the sandbox's volumes need to the scheduler's request.
func (p *plan) require(n volumes.Needs) {
	p.request.Volumes, p.request.Pin = hasVolumes(p.req), n.Host
	p.request.Resources.DiskBytes += n.NewBytes
}
