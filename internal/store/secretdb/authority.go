package secretdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
)

// Authority is the certificate authority with which hosts decrypt a tenant's requests.
type Authority struct {
	Certificate, SealedKey []byte
	// SecretsVersion increases with each change to the tenant's secrets. It follows the clock, so
	// that a change after the restore of a backup is still newer than what hosts have.
	SecretsVersion int64
}

// GetAuthority returns a tenant's authority, or the zero value if it has none.
func GetAuthority(ctx context.Context, tx *store.Tx, owner string) (a Authority, err error) {
	_, err = tx.Row(ctx, `SELECT certificate, sealed_key, secrets_version FROM tenant_authority WHERE tenant_id = ?`, []any{owner}, &a.Certificate, &a.SealedKey, &a.SecretsVersion)
	return a, err
}

// AddAuthority returns fault.VersionConflict if the tenant has an authority already.
func AddAuthority(ctx context.Context, tx *store.Tx, owner string, certificate, sealedKey []byte) error {
	return tx.Insert(ctx, fault.VersionConflict, `INSERT INTO tenant_authority (tenant_id, certificate, sealed_key, secrets_version) VALUES (?, ?, ?, ?)`, owner, certificate, sealedKey, tx.Now.UnixMicro())
}

// Advance increases a tenant's SecretsVersion, and makes other changes to its secrets wait for tx.
func Advance(ctx context.Context, tx *store.Tx, owner string) error {
	now := tx.Now.UnixMicro()
	_, err := tx.Exec(ctx, `UPDATE tenant_authority SET secrets_version = CASE WHEN secrets_version < ? THEN ? ELSE secrets_version + 1 END WHERE tenant_id = ?`, now, now, owner)
	return err
}
