package lifecycle

import (
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sealPolicy encrypts a policy's literal header values for the sandbox's owner, who need not be the caller.
func (svc *Service) sealPolicy(ctx context.Context, id sandbox.ID, policy *client.NetworkConfig) (*client.NetworkConfig, error) {
	if len(netpolicy.Injections(policy)) == 0 {
		return policy, nil
	}
	s, err := svc.DB.Sandbox(ctx, id)
	if err != nil {
		return nil, err
	}
	return svc.Egress.Seal(ctx, s.Tenant, policy)
}

// checkPolicy rejects a new policy of s whose secrets are unusable, or that its host cannot enforce.
func (svc *Service) checkPolicy(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, policy *client.NetworkConfig) error {
	if e := egress.WithFilter(netpolicy.ToProto(policy), svc.Egress.CheckNames); netpolicy.NeedsProxy(e) && s.HostID != "" {
		h, err := sandboxdb.GetHost(ctx, tx, s.HostID)
		if err != nil {
			return err
		}
		if err := egress.CheckHost(h, e); err != nil {
			return err
		}
	}
	return svc.Egress.Check(ctx, tx, s.Tenant, policy)
}
