package create

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// prepare validates a request and encrypts its literal header values, before any of it is stored. It returns
// the policy as it was before that.
func (svc *Service) prepare(ctx context.Context, r *client.SandboxCreateRequest) (plain *client.NetworkConfig, err error) {
	if err := checkCreate(r); err != nil {
		return nil, err
	}
	plain = r.Network
	r.Network, err = svc.Egress.Seal(ctx, auth.PrincipalOf(ctx).Tenant, plain)
	return plain, err
}

// requestWithSecrets returns the call that creates the sandbox on f.
func (svc *Service) requestWithSecrets(ctx context.Context, p *plan, f host.Record) (req *hostpb.CreateSandboxRequest, err error) {
	if err := cmp.Or(egress.CheckHost(f, p.spec.Egress), p.checkDownloadsOn(f)); err != nil {
		return nil, err
	}
	req = p.hostRequest()
	if req.HostGuest, err = svc.DB.UsesHostGuest(ctx, p.template); err == nil && (len(p.spec.Egress.GetInject()) > 0 || p.spec.Downloads != nil) {
		req.Secrets, err = svc.Egress.SecretsFor(ctx, p.row)
	}
	return req, err
}
