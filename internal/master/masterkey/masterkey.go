// Package masterkey derives the master's encryption keys from the installation's root key.
package masterkey

import (
	"context"
	"encoding/hex"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

// Keys derives an independent key for each purpose and tenant. The first use by any master records
// the root's ID in the database, and a master with another root then gets fault.EncryptionKeyMismatch.
// Only Check may be called in a transaction.
type Keys struct {
	db       *masterdb.DB
	root     config.Secret
	verified atomic.Pointer[secrets.Key]
}

// New returns the keys of a root. It does no I/O.
func New(db *masterdb.DB, root config.Secret) *Keys { return &Keys{db: db, root: root} }

// Material returns random text for secrets.Derive. It reveals no other key, so a host may have it.
func (k *Keys) Material(ctx context.Context, purpose, owner string) (config.Secret, error) {
	root, err := k.verify(ctx)
	if err != nil {
		return "", err
	}
	return config.Secret(hex.EncodeToString(root.MAC(purpose + "\x00" + owner))), nil
}

// Materials returns the material under every root key: the current one first, and the installation's
// original one last.
func (k *Keys) Materials(ctx context.Context, purpose, owner string) ([]config.Secret, error) {
	material, err := k.Material(ctx, purpose, owner)
	return []config.Secret{material}, err
}

// Key returns the key for a purpose and a tenant.
func (k *Keys) Key(ctx context.Context, purpose, owner string) (*secrets.Key, error) {
	material, err := k.Material(ctx, purpose, owner)
	if err != nil {
		return nil, err
	}
	return secrets.Derive(material, purpose)
}

// Check verifies the root in a transaction, which may be read-only once a master has used a key.
func (k *Keys) Check(ctx context.Context, tx *store.Tx) (err error) {
	if k.verified.Load() == nil {
		_, err = k.pin(ctx, tx)
	}
	return err
}

func (k *Keys) verify(ctx context.Context) (root *secrets.Key, err error) {
	if root = k.verified.Load(); root != nil {
		return root, nil
	}
	err = k.db.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		root, err = k.pin(ctx, tx)
		return err
	})
	if err == nil {
		k.verified.Store(root)
	}
	return root, err
}

func (k *Keys) pin(ctx context.Context, tx *store.Tx) (*secrets.Key, error) {
	if k.root == "" {
		return nil, fault.New(fault.EncryptionKeyMismatch, "this master has no encryption key")
	}
	root, err := secrets.Derive(k.root, "paddock master")
	if err != nil {
		return nil, err
	}
	pinned, err := secretdb.PinKey(ctx, tx, root.ID())
	if err == nil && pinned != root.ID() {
		err = fault.New(fault.EncryptionKeyMismatch, "this master's encryption key has ID %s, but the stored data needs key %s", root.ID(), pinned)
	}
	return root, err
}
