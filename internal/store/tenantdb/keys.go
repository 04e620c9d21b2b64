package tenantdb

import (
	"context"
	"crypto/sha256"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const selectKeys = `SELECT id, tenant, role, name, user_id, created_us, expires_us, revoked_us FROM api_key`

func scanKey(r store.Scanner) (k tenant.Key, err error) {
	var created, expires, revoked int64
	err = r.Scan(&k.ID, &k.Tenant, &k.Role, &k.Name, &k.User, &created, &expires, &revoked)
	k.CreatedAt = time.UnixMicro(created)
	if expires != 0 {
		k.ExpiresAt = time.UnixMicro(expires)
	}
	if revoked != 0 {
		k.RevokedAt = time.UnixMicro(revoked)
	}
	return k, err
}

// digest returns the stored hash of a secret. Keys are random, so a slow hash would add nothing.
func digest(secret string) []byte {
	sum := sha256.Sum256([]byte(secret))
	return sum[:]
}

// AddKey stores k with the digest of its secret.
func AddKey(ctx context.Context, tx *store.Tx, k tenant.Key, secret string) error {
	var expires int64
	if !k.ExpiresAt.IsZero() {
		expires = k.ExpiresAt.UnixMicro()
	}
	return tx.Insert(ctx, fault.New(fault.AlreadyExists, "key %s", k.ID),
		`INSERT INTO api_key (id, digest, tenant, role, name, user_id, created_us, expires_us, revoked_us) VALUES (?, ?, ?, ?, ?, ?, ?, ?, 0)`,
		k.ID, digest(secret), k.Tenant, string(k.Role), []byte(k.Name), []byte(k.User), k.CreatedAt.UnixMicro(), expires)
}

// Authenticate returns the key with the given secret. One that is unknown, revoked or expired is
// fault.Unauthenticated. Callers must not cache the result: that would delay revocation.
func Authenticate(ctx context.Context, tx *store.Tx, secret string) (tenant.Key, error) {
	type bySecret string
	k, err := store.Memoize(tx, bySecret(secret), func() (tenant.Key, error) {
		k, _, err := store.First(ctx, tx, scanKey, selectKeys+` WHERE digest = ?`, digest(secret))
		return k, err
	})
	switch {
	case err != nil:
	case k.ID == "":
		err = tenant.ErrUnknownKey
	default:
		err = k.Check(tx.Now)
	}
	if err != nil {
		return tenant.Key{}, err
	}
	return k, nil
}

// ListKeys returns at most limit keys with IDs greater than after, by ID. owner is nil for the
// keys of all tenants.
func ListKeys(ctx context.Context, tx *store.Tx, owner *string, after string, limit int) ([]tenant.Key, error) {
	where, args := ` WHERE id > ?`, []any{after}
	if owner != nil {
		where, args = where+` AND tenant = ?`, append(args, *owner)
	}
	return store.Collect(ctx, tx, scanKey, selectKeys+where+` ORDER BY id LIMIT ?`, append(args, limit)...)
}

// RevokeKey revokes a key, or fails with fault.KeyNotFound. changed is false if it was revoked before.
func RevokeKey(ctx context.Context, tx *store.Tx, id string) (k tenant.Key, changed bool, err error) {
	n, err := tx.Exec(ctx, `UPDATE api_key SET revoked_us = ? WHERE id = ? AND revoked_us = 0`, tx.Now.UnixMicro(), id)
	if err != nil {
		return k, false, err
	}
	k, err = GetKey(ctx, tx, id)
	return k, n > 0, err
}

// DeleteExpiredKeys deletes the expired keys of one user of a tenant.
func DeleteExpiredKeys(ctx context.Context, tx *store.Tx, owner string, user tenant.UserID) error {
	_, err := tx.Exec(ctx, `DELETE FROM api_key WHERE tenant = ? AND user_id = ? AND expires_us BETWEEN 1 AND ?`, owner, []byte(user), tx.Now.UnixMicro())
	return err
}

// GetKey returns the key with an ID, or fault.KeyNotFound.
func GetKey(ctx context.Context, tx *store.Tx, id string) (tenant.Key, error) {
	k, found, err := store.First(ctx, tx, scanKey, selectKeys+` WHERE id = ?`, id)
	if err == nil && !found {
		err = fault.New(fault.KeyNotFound, "key %s", id)
	}
	return k, err
}

// CheckEnabled returns fault.Unauthenticated if the user of a key is a disabled member of the tenant.
func CheckEnabled(ctx context.Context, tx *store.Tx, id tenant.ID, user tenant.UserID) error {
	type member struct {
		id   tenant.ID
		user tenant.UserID
	}
	m, err := store.Memoize(tx, member{id, user}, func() (*tenant.Member, error) { return FindMember(ctx, tx, id, user) })
	if err != nil || m == nil || !m.Disabled {
		return err
	}
	return &fault.Error{
		Code: fault.Unauthenticated, Message: "the API key belongs to a disabled member",
		Remedy: "ask an administrator of the tenant to enable the user with `paddock workspace member add`",
	}
}
