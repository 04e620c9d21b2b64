package lifecycle

import (
	"context"
	"reflect"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/spec"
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

// checkPolicy rejects the next policy of s if its host cannot enforce it, or a new rule cannot use its
// secrets. Existing rules pass, so that a policy can still be narrowed after a secret is deleted.
func (svc *Service) checkPolicy(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, policy *client.NetworkConfig) error {
	e := egress.WithFilter(netpolicy.ToProto(policy), svc.Egress.CheckNames)
	if err := egress.CheckUpgrade(ctx, tx, e); err != nil {
		return err
	}
	if netpolicy.NeedsProxy(e) && s.HostID != "" {
		h, err := sandboxdb.GetHost(ctx, tx, s.HostID)
		if err != nil {
			return err
		}
		if err := egress.CheckHost(h, e); err != nil {
			return err
		}
	}
	current, err := spec.DecodeNetwork(s)
	if err != nil {
		return err
	}
	added := slices.DeleteFunc(slices.Clone(policy.Inject), func(r client.InjectRule) bool {
		return slices.ContainsFunc(netpolicy.Injections(current.Config), func(old client.InjectRule) bool {
			return reflect.DeepEqual(old, r)
		})
	})
	return svc.Egress.Check(ctx, tx, s.Tenant, added)
}
