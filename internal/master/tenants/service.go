// Package tenants authenticates the callers of the master's API, and serves the routes that manage
// tenants and their keys.
package tenants

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Service manages tenants and keys.
type Service struct {
	DB   *masterdb.DB
	Auth config.Auth
	// OperatorUser is the first administrator of the operator's tenant in the Workspace API.
	OperatorUser string
	// RecheckInterval is how often the key of a request in progress is checked again.
	RecheckInterval time.Duration
	// Version is the release of this master.
	Version string

	validAt sync.Map // by key ID: the time of the last such check
}

// New returns a Service.
func New(db *masterdb.DB, a config.Auth, operatorUser string) *Service {
	return &Service{DB: db, Auth: a, OperatorUser: operatorUser, RecheckInterval: 5 * time.Second}
}

// byName returns the tenant with the given name or ID, or fault.TenantNotFound. In a transaction
// that writes, it locks the tenant.
func (svc *Service) byName(ctx context.Context, tx *store.Tx, name string) (tenant.Tenant, error) {
	if err := tenantdb.Lock(ctx, tx, tenant.IDOf(name)); err != nil {
		return tenant.Tenant{}, err
	}
	t, err := svc.DB.TenantOf(ctx, tx, svc.DB.Operator.OwnerOf(name))
	if t.Deleted || errors.Is(err, fault.TenantNotFound) {
		return tenant.Tenant{}, notFound(name)
	}
	return t, err
}

func notFound(name string) error {
	if auth.IsIssuedKey(name) { // a misplaced secret must not reach the log
		return fault.New(fault.TenantNotFound, "a key was given in place of a tenant's name")
	}
	return fault.New(fault.TenantNotFound, "tenant %.64q", name)
}

// Routes returns the routes of tenants and keys. They reject unknown fields: a misspelled expiry or
// quota must not silently mean none.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("tenants",
		httpapi.AnyKey.Route("GET", roleapi.PathWhoAmI, "Get the role, tenant and grants of the caller's key.", httpapi.NoBody(svc.serveWhoAmI)),
		httpapi.Operator.Route("POST", roleapi.PathTenant, "Create a tenant.", httpapi.JSON(httpapi.Strict, svc.serveCreate)),
		httpapi.AnyKey.Route("GET", roleapi.PathTenant, "Get a tenant with its grants and quota. Only an operator key can get another tenant than its own.",
			httpapi.NoBody(svc.serveGet), httpapi.Query("name", "the tenant's name or ID; the default is the caller's tenant")),
		httpapi.Operator.Route("GET", roleapi.PathTenants, "List tenants.", httpapi.NoBody(svc.serveList), httpapi.LimitParam, httpapi.NextParam),
		httpapi.Operator.Route("POST", roleapi.PathTenantUpdate, "Change a tenant's grants and quota.",
			httpapi.JSON(httpapi.Strict, svc.serveUpdate)),
		httpapi.Operator.Route("DELETE", roleapi.PathTenant, "Delete a tenant that owns nothing, and revoke its keys.",
			httpapi.JSON(httpapi.Strict, svc.serveDelete)),
		httpapi.Operator.Route("POST", roleapi.PathKey, "Create an API key. Only this response contains its secret.",
			noStore(httpapi.JSON(httpapi.Strict, svc.serveKeyCreate))),
		httpapi.Operator.Route("GET", roleapi.PathKeys, "List API keys by ID.", httpapi.NoBody(svc.serveKeyList),
			httpapi.Query("tenant", "filter by tenant"), httpapi.LimitParam, httpapi.NextParam),
		httpapi.Operator.Route("POST", roleapi.PathKeyRevoke, "Revoke an API key on every server at once.",
			noStore(httpapi.JSON(httpapi.Strict, svc.serveKeyRevoke))),
	)
}
