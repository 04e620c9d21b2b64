package masterdb

import (
	"context"
	"net/url"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// TenantOf returns the tenant that an owner stands for, even a deleted one.
func (db *DB) TenantOf(ctx context.Context, tx *store.Tx, owner string) (tenant.Tenant, error) {
	if owner == tenant.OperatorOwner {
		return db.Operator.Tenant(), nil
	}
	return tenantdb.OfOwner(ctx, tx, owner)
}

// Owners returns the filter for a list's tenant parameter, which may be empty.
func (db *DB) Owners(name string) sandboxdb.Owners {
	if name == "" {
		return sandboxdb.Owners{}
	}
	return sandboxdb.OwnedBy(db.Operator.OwnerOf(name))
}

// ListedOwners returns the filter for a list's parameters tenant and own.
func (db *DB) ListedOwners(ctx context.Context, q url.Values) sandboxdb.Owners {
	if q.Get("own") == "true" {
		return sandboxdb.OwnedBy(auth.PrincipalOf(ctx).Tenant)
	}
	return db.Owners(q.Get("tenant"))
}

// TenantNamer returns a function that names the owners of the objects in one response. It reads the
// database once for each tenant other than the caller's, so do not call it in a transaction. A tenant
// whose record cannot be read is named by its ID.
func (db *DB) TenantNamer(ctx context.Context) func(owner string) string {
	p := auth.PrincipalOf(ctx)
	names := map[string]string{p.Tenant: p.TenantName}
	names[tenant.OperatorOwner] = string(db.Operator)
	return func(owner string) string {
		if _, known := names[owner]; !known {
			t, err := store.ReadShared(ctx, db, func(tx *store.Tx) (tenant.Tenant, error) { return tenantdb.OfOwner(ctx, tx, owner) })
			if names[owner] = t.Slug; err != nil {
				names[owner] = owner
			}
		}
		return names[owner]
	}
}

// NameTenants replaces the owners of items with their names. Do not call it in a transaction.
func (db *DB) NameTenants(ctx context.Context, items []client.HostItem) []client.HostItem {
	name := db.TenantNamer(ctx)
	for i := range items {
		items[i].Tenant = name(items[i].Tenant)
	}
	return items
}
