// Package tenantdb stores tenants with their members, grants, quotas, API keys and use of storage.
package tenantdb

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// record is the body of a tenant's row. The Workspace layer rewrites it to store its plugin
// selection there, so new fields belong in tenant_settings.
type record struct {
	ID         tenant.ID
	Name, Slug string
	Version    int64 // of the plugin selection
	Created    time.Time
}

func (r record) tenant() tenant.Tenant {
	return tenant.Tenant{ID: r.ID, Name: r.Name, Slug: r.Slug, CreatedAt: r.Created}
}

// OfOwner is like Get for an object's owner. tenant.OperatorOwner has no record, so it is not found.
func OfOwner(ctx context.Context, tx *store.Tx, owner string) (tenant.Tenant, error) {
	type result struct {
		tenant.Tenant
		missing error // must not fail a group
	}
	r, err := store.Memoize(tx, tenant.ID(owner), func() (result, error) {
		t, err := Get(ctx, tx, tenant.ID(owner))
		if errors.Is(err, fault.TenantNotFound) {
			return result{missing: err}, nil
		}
		return result{Tenant: t}, err
	})
	return r.Tenant, cmp.Or(err, r.missing)
}

// Get returns the tenant with the given ID, even a deleted one, or fault.TenantNotFound.
func Get(ctx context.Context, tx *store.Tx, id tenant.ID) (tenant.Tenant, error) {
	var body []byte
	found, err := tx.Row(ctx, `SELECT body FROM tenant WHERE id = ?`, []any{id}, &body)
	if err == nil && !found {
		err = fault.New(fault.TenantNotFound, "tenant %.64q", id)
	}
	if err != nil {
		return tenant.Tenant{}, err
	}
	var r record
	if err := store.DecodeBody(body, &r); err != nil {
		return tenant.Tenant{}, fault.Wrap(fault.RecordDamaged, err, "tenant %q", id)
	}
	t := r.tenant()
	var grants, quota []byte
	var deleted int64
	found, err = tx.Row(ctx, `SELECT grants, quota, deleted_us FROM tenant_settings WHERE tenant_id = ?`, []any{id}, &grants, &quota, &deleted)
	if err != nil || !found {
		return t, err
	}
	t.Deleted = deleted != 0
	if err := errors.Join(json.Unmarshal(grants, &t.Grants), json.Unmarshal(quota, &t.Quota)); err != nil {
		return tenant.Tenant{}, fault.Wrap(fault.RecordDamaged, err, "settings of tenant %s", t.Slug)
	}
	return t, nil
}

// Lock locks a tenant's record, if it has one, until the commit. In a View it locks nothing.
func Lock(ctx context.Context, tx *store.Tx, id tenant.ID) error {
	_, err := tx.Row(ctx, `SELECT id FROM tenant WHERE id = ?`+tx.ForUpdate(), []any{id}, new(string))
	return err
}

// List returns at most limit tenants that are not deleted, with IDs greater than after, by ID.
func List(ctx context.Context, tx *store.Tx, after string, limit int) ([]tenant.Tenant, error) {
	ids, err := store.Collect(ctx, tx, store.ScanValue[tenant.ID], `SELECT t.id FROM tenant t LEFT JOIN tenant_settings s ON s.tenant_id = t.id
		WHERE t.id > ? AND COALESCE(s.deleted_us, 0) = 0 ORDER BY t.id LIMIT ?`, after, limit)
	list := make([]tenant.Tenant, len(ids))
	for i := 0; i < len(ids) && err == nil; i++ {
		list[i], err = Get(ctx, tx, ids[i])
	}
	return list, err
}

// IDs returns the IDs of all tenants, including deleted ones.
func IDs(ctx context.Context, tx *store.Tx) ([]tenant.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[tenant.ID], `SELECT id FROM tenant ORDER BY id`)
}

// Add stores the record of a new tenant, without members or settings. If the slug is taken, it
// returns store.ErrLostRace, so the caller looks the tenant up first.
func Add(ctx context.Context, tx *store.Tx, name, slug string) (tenant.Tenant, error) {
	r := record{ID: tenant.IDOf(slug), Name: name, Slug: slug, Version: 1, Created: tx.Now.UTC()}
	body, err := store.EncodeBody(r)
	if err != nil {
		return tenant.Tenant{}, err
	}
	return r.tenant(), tx.Insert(ctx, store.ErrLostRace, `INSERT INTO tenant (id, plugins_version, rev, body) VALUES (?, ?, 1, ?)`, r.ID, r.Version, body)
}

// SaveSettings stores the grants and the quota of a tenant that tx has locked or added.
func SaveSettings(ctx context.Context, tx *store.Tx, t tenant.Tenant) error {
	grants, err := json.Marshal(t.Grants)
	if err != nil {
		return err
	}
	quota, err := json.Marshal(t.Quota)
	if err != nil {
		return err
	}
	n, err := tx.Exec(ctx, `UPDATE tenant_settings SET grants = ?, quota = ? WHERE tenant_id = ?`, string(grants), string(quota), t.ID)
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO tenant_settings (tenant_id, grants, quota, deleted_us) VALUES (?, ?, ?, 0)`, t.ID, string(grants), string(quota))
}
