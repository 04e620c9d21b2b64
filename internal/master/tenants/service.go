// Package tenants authenticates the callers of the master's API, and serves the routes that manage
// tenants and their keys.
package tenants

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/workspace"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	DB   *masterdb.DB
	Auth config.Auth
	// The slug of the operator's tenant, and that tenant's first administrator in the Workspace API.
	OperatorTenant, OperatorUser string
}

// Service manages tenants and keys.
type Service struct {
	Config
	// RecheckInterval is how often the key of a request in progress is checked again.
	RecheckInterval time.Duration

	operatorID string
}

// New returns a Service.
func New(c Config) *Service {
	return &Service{Config: c, RecheckInterval: 5 * time.Second, operatorID: idOf(c.OperatorTenant)}
}

func idOf(nameOrID string) string { return string(workspace.TenantIDOf(nameOrID)) }

// operatorTenant returns the operator's tenant, which exists with or without a record. Its grants
// apply to its member and read-only keys.
func (svc *Service) operatorTenant() tenantdb.Tenant {
	return tenantdb.Tenant{ID: svc.operatorID, Slug: svc.OperatorTenant, Grants: auth.Grants{Sandboxes: true}}
}

// byOwner returns the tenant of a stored owner, even a deleted one.
func (svc *Service) byOwner(ctx context.Context, tx *store.Tx, owner string) (tenantdb.Tenant, error) {
	if owner == auth.OperatorTenant {
		return svc.operatorTenant(), nil
	}
	return tenantdb.Get(ctx, tx, owner)
}

// byName returns the tenant with the given name or ID, or fault.TenantNotFound. In a transaction
// that writes, it locks the tenant.
func (svc *Service) byName(ctx context.Context, tx *store.Tx, name string) (tenantdb.Tenant, error) {
	if err := tenantdb.Lock(ctx, tx, idOf(name)); err != nil {
		return tenantdb.Tenant{}, err
	}
	t, err := svc.byOwner(ctx, tx, svc.DB.OwnerOf(name))
	if t.Deleted || errors.Is(err, fault.TenantNotFound) {
		return tenantdb.Tenant{}, notFound(name)
	}
	return t, err
}

func notFound(name string) error {
	if auth.IsIssuedKey(name) { // a misplaced secret must not reach the log
		return fault.New(fault.TenantNotFound, "a key was given in place of a tenant's name")
	}
	return fault.New(fault.TenantNotFound, "tenant %.64q", name)
}
