package webhooks

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// callerAsMaker identifies the caller. It copies the user, because the expired keys of single sign-on are deleted.
func (svc *Service) callerAsMaker(ctx context.Context, tx *store.Tx) (eventdb.Maker, error) {
	p := auth.PrincipalOf(ctx)
	if p.KeyID == "" {
		return eventdb.Maker{Name: "auth.api_key"}, nil
	}
	k, err := tenantdb.GetKey(ctx, tx, p.KeyID)
	return eventdb.Maker{KeyID: k.ID, Tenant: svc.db.Operator.IDOfOwner(k.Tenant), User: k.User, Name: p.Person}, err
}

// suspended reports whether a maker is a disabled user.
func suspended(ctx context.Context, tx *store.Tx, m eventdb.Maker) (bool, error) {
	if m.User == "" {
		return false, nil
	}
	member, err := tenantdb.FindMember(ctx, tx, m.Tenant, m.User)
	return member != nil && member.Disabled, err
}

func viewMaker(ctx context.Context, tx *store.Tx, m eventdb.Maker) (*client.WebhookMaker, error) {
	if m == (eventdb.Maker{}) {
		return nil, nil
	}
	v := &client.WebhookMaker{User: string(m.User), Name: m.Name, KeyID: m.KeyID}
	if m.KeyID == "" {
		v.Operator = true
		return v, nil
	}
	k, err := tenantdb.GetKey(ctx, tx, m.KeyID)
	v.Operator = k.Role == tenant.RoleOperator
	switch {
	case !k.RevokedAt.IsZero():
		v.KeyStatus = client.KeyRevoked
	case errors.Is(err, fault.KeyNotFound), k.Expired(tx.Now):
		v.KeyStatus = client.KeyExpired
	case err != nil:
		return nil, err
	default:
		v.KeyStatus = client.KeyActive
	}
	return v, nil
}
