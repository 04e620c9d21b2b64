package tenants

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Require admits the requests whose API key has the given access, and puts the caller's principal
// in their context.
func (svc *Service) Require(access httpapi.Access) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p, err := svc.Authorize(r, access)
			if err != nil {
				serve.WriteError(w, r, err)
				return
			}
			ctx := auth.WithPrincipal(r.Context(), p)
			if p.KeyID != "" {
				var cancel context.CancelCauseFunc
				ctx, cancel = context.WithCancelCause(ctx)
				defer cancel(nil)
				go svc.cancelWhenInvalid(ctx, p.KeyID, auth.APIKeyOf(r.Header), cancel)
			}
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}
}

// Authorize returns the current principal of a request whose API key has the given access.
func (svc *Service) Authorize(r *http.Request, access httpapi.Access) (auth.Principal, error) {
	p, err := svc.authenticate(r, auth.APIKeyOf(r.Header))
	if err == nil {
		p, err = svc.actFor(r, p)
	}
	if err == nil {
		err = authorize(r, p, access)
	}
	return p, err
}

// authenticate returns the principal of a key. The configured key needs no database, and issued
// keys are read on every request, so that a revocation holds at once on every master.
func (svc *Service) authenticate(r *http.Request, key string) (auth.Principal, error) {
	configured := svc.Auth.APIKey != "" && auth.EqualSecret(key, svc.Auth.APIKey.Reveal())
	if !configured && auth.IsIssuedKey(key) {
		return store.ReadShared(r.Context(), svc.DB, func(tx *store.Tx) (auth.Principal, error) { return svc.principalOf(r.Context(), tx, key) })
	}
	operator := auth.Operator()
	operator.TenantName = string(svc.DB.Operator)
	return operator, auth.CheckAPIKey(r, svc.Auth.APIKey, svc.Auth.InsecureOpen)
}

// validKey returns the key with a secret, unless it is revoked, has expired or has a disabled user.
func (svc *Service) validKey(ctx context.Context, tx *store.Tx, secret string) (tenant.Key, error) {
	key, err := tenantdb.Authenticate(ctx, tx, secret)
	if err != nil {
		return key, err
	}
	return key, tenantdb.CheckEnabled(ctx, tx, svc.DB.Operator.IDOfOwner(key.Tenant), key.User)
}

func (svc *Service) principalOf(ctx context.Context, tx *store.Tx, secret string) (auth.Principal, error) {
	key, err := svc.validKey(ctx, tx, secret)
	if err != nil {
		return auth.Principal{}, err
	}
	t, err := svc.DB.TenantOf(ctx, tx, key.Tenant)
	p := auth.Principal{Tenant: key.Tenant, TenantName: t.Slug, Role: key.Role, KeyID: key.ID, Grants: t.Grants, Quota: t.Quota}
	if key.User.IsSSO() {
		p.Person = key.Name
	}
	if p.IsOperator() {
		p.Grants = tenant.AllGrants()
	}
	return p, err
}

// actFor turns an operator into a member of the tenant that the request names. The tenant needs no
// grant for sandboxes, because it is the operator who asks.
func (svc *Service) actFor(r *http.Request, p auth.Principal) (auth.Principal, error) {
	name := r.Header.Get(apicall.HeaderTenant)
	if name == "" {
		return p, nil
	}
	owner := p.Tenant
	if name != client.OwnTenant {
		owner = svc.DB.Operator.OwnerOf(name)
	}
	switch {
	case !p.IsOperator() && owner != p.Tenant:
		return p, fault.New(fault.PermissionDenied, "only an operator key can act for another tenant")
	case !p.IsOperator():
		return p, nil
	case owner == tenant.OperatorOwner:
		p.Role = tenant.RoleMember
		return p, nil
	}
	runTemplates := r.Header.Get(roleapi.HeaderRunTemplates)
	t, err := store.ReadShared(r.Context(), svc.DB, func(tx *store.Tx) (tenant.Tenant, error) { return tenantdb.OfOwner(r.Context(), tx, owner) })
	switch unknown := errors.Is(err, fault.TenantNotFound); {
	case unknown && runTemplates != "" && tenant.IsID(name):
		// The controller's Cloud has a database of its own, so nothing can be granted here. It lets
		// only the operator allow private networks.
		t = tenant.Tenant{Slug: name, Grants: tenant.Grants{RunTemplates: true, PrivateNetworks: true}}
	case unknown, t.Deleted:
		return p, notFound(name)
	case err != nil:
		return p, err
	}
	p.Tenant, p.TenantName, p.Role, p.Grants, p.Quota = owner, t.Slug, tenant.RoleMember, t.Grants, t.Quota
	p.Grants.Sandboxes = true
	p.OperatorTemplates = runTemplates == roleapi.RunTemplatesAlways || runTemplates == roleapi.RunTemplatesGranted && t.Grants.RunTemplates
	return p, nil
}

// authorize returns fault.PermissionDenied unless p has the given access.
func authorize(r *http.Request, p auth.Principal, access httpapi.Access) error {
	if access == httpapi.Read && r.Header.Get(roleapi.HeaderRequireWrite) != "" {
		access = httpapi.Write
	}
	switch {
	case p.IsOperator(), access == httpapi.AnyKey:
		return nil
	case access != httpapi.Read && access != httpapi.Write:
		return fault.New(fault.PermissionDenied, "%s needs an operator key", r.Pattern)
	case !p.Grants.Sandboxes:
		return &fault.Error{
			Code: fault.PermissionDenied, Message: "tenant " + p.TenantName + " has no grant for sandboxes",
			Remedy: "ask the operator to run `paddock tenant set " + p.TenantName + " --grant sandboxes`",
		}
	case access == httpapi.Write && !p.CanWrite():
		return fault.New(fault.PermissionDenied, "the API key is read-only")
	}
	return nil
}

// cancelWhenInvalid ends a long request, such as an exec or a forward, once its key is no longer
// valid. An outage of the database does not end it.
func (svc *Service) cancelWhenInvalid(ctx context.Context, keyID, secret string, cancel context.CancelCauseFunc) {
	tick := time.NewTicker(svc.RecheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		// Thousands of waiting creates may have one key.
		now := time.Now()
		if at, ok := svc.validAt.Load(keyID); ok && now.Sub(at.(time.Time)) < svc.RecheckInterval/10 {
			continue
		}
		_, err := store.ReadShared(ctx, svc.DB, func(tx *store.Tx) (tenant.Key, error) { return svc.validKey(ctx, tx, secret) })
		if errors.Is(err, fault.Unauthenticated) {
			svc.validAt.Delete(keyID)
			cancel(err)
			return
		}
		svc.validAt.Store(keyID, now)
	}
}
