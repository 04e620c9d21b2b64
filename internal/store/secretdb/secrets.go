// Package secretdb stores tenants' secrets and certificate authorities, which callers have
// encrypted, and the ID of the key that they used.
package secretdb

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const selectSecrets = `SELECT tenant_id, name, id, version, domains, headers, metadata, created_us, updated_us FROM tenant_secret WHERE tenant_id = ? AND `

func scan(r store.Scanner) (s tenant.Secret, err error) {
	var domains, headers string
	var metadata []byte
	var created, updated int64
	if err := r.Scan(&s.Owner, &s.Name, &s.ID, &s.Version, &domains, &headers, &metadata, &created, &updated); err != nil {
		return s, err
	}
	s.Domains, s.CreatedAt, s.UpdatedAt = strings.Fields(domains), time.UnixMicro(created), time.UnixMicro(updated)
	s.Headers = strings.Fields(headers)
	err = json.Unmarshal(metadata, &s.Metadata)
	return s, err
}

// Get returns a secret by name or ID, without its value, or fault.SecretNotFound.
func Get(ctx context.Context, tx *store.Tx, owner, ref string) (tenant.Secret, error) {
	column := "name"
	if strings.HasPrefix(ref, tenant.SecretIDPrefix) {
		column = "id"
	}
	list, err := store.Collect(ctx, tx, scan, selectSecrets+column+` = ?`, owner, ref)
	if err != nil {
		return tenant.Secret{}, err
	}
	if len(list) == 0 {
		return tenant.Secret{}, fault.New(fault.SecretNotFound, "secret %s does not exist", ref)
	}
	return list[0], nil
}

// Value returns a secret's encrypted value.
func Value(ctx context.Context, tx *store.Tx, owner, name string) (sealed []byte, err error) {
	_, err = tx.Row(ctx, `SELECT sealed FROM tenant_secret WHERE tenant_id = ? AND name = ?`, []any{owner, name}, &sealed)
	return sealed, err
}

// List returns the secrets whose names sort after the given one, without their values.
func List(ctx context.Context, tx *store.Tx, owner, after string, limit int) ([]tenant.Secret, error) {
	return store.Collect(ctx, tx, scan, selectSecrets+`name > ? ORDER BY name LIMIT ?`, owner, after, limit)
}

// Named returns those of the named secrets that exist, without their values.
func Named(ctx context.Context, tx *store.Tx, owner string, names []string) ([]tenant.Secret, error) {
	if len(names) == 0 {
		return nil, nil
	}
	return store.Collect(ctx, tx, scan, selectSecrets+`name IN (`+store.Placeholders(len(names))+`)`, append([]any{owner}, store.Strings(names)...)...)
}

// Bindings is Named by name.
func Bindings(ctx context.Context, tx *store.Tx, owner string, names []string) (map[string]tenant.Secret, error) {
	list, err := Named(ctx, tx, owner, names)
	bindings := map[string]tenant.Secret{}
	for _, s := range list {
		bindings[s.Name] = s
	}
	return bindings, err
}

// Count returns the number of a tenant's secrets.
func Count(ctx context.Context, tx *store.Tx, owner string) (n int, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM tenant_secret WHERE tenant_id = ?`, []any{owner}, &n)
	return n, err
}

// Put stores the next version of a secret. Call Advance first.
func Put(ctx context.Context, tx *store.Tx, s tenant.Secret) error {
	metadata, err := json.Marshal(s.Metadata)
	if err != nil {
		return err
	}
	args := []any{s.Version, strings.Join(s.Domains, " "), strings.Join(s.Headers, " "), metadata, s.Sealed, s.UpdatedAt.UnixMicro(), s.Owner, s.Name}
	if s.Version > 1 {
		return tx.ExecVersioned(ctx, `UPDATE tenant_secret SET version = ?, domains = ?, headers = ?, metadata = ?, sealed = ?, updated_us = ? WHERE tenant_id = ? AND name = ? AND version = ?`, append(args, s.Version-1)...)
	}
	return tx.Insert(ctx, fault.VersionConflict, `INSERT INTO tenant_secret (version, domains, headers, metadata, sealed, updated_us, tenant_id, name, id, created_us) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`, append(args, s.ID, s.CreatedAt.UnixMicro())...)
}

// Delete removes a secret. Call Advance first.
func Delete(ctx context.Context, tx *store.Tx, owner, name string) error {
	return tx.ExecVersioned(ctx, `DELETE FROM tenant_secret WHERE tenant_id = ? AND name = ?`, owner, name)
}
