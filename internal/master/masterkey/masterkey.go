// Package masterkey derives the master's encryption keys from the installation's root keys.
package masterkey

import (
	"cmp"
	"context"
	"encoding/hex"
	"sync"

	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/store"
)

// Keys derives an independent key for each purpose and tenant. The first use by any master records
// the root's ID in the database, and a master without that root then gets fault.EncryptionKeyMismatch.
// Only Check may be called in a transaction.
type Keys struct {
	DB      *masterdb.DB
	Ring    *keyring.Ring
	Archive Archive

	recalled sync.Map // the roots whose histories were looked up in Archive
}

func material(root *keyring.Root, purpose, owner string) config.Secret {
	return config.Secret(hex.EncodeToString(root.Master.MAC(purpose + "\x00" + owner)))
}

// Materials returns random text for secrets.Derive under every root key: the current one first, and the
// installation's original one last. It reveals no other key, so a host may have it.
func (k *Keys) Materials(ctx context.Context, purpose, owner string) (list []config.Secret, _ error) {
	if err := k.Recall(ctx); err != nil { // without all keys, an intact copy could look damaged
		return nil, err
	}
	s, err := k.forCopies(ctx)
	if err != nil {
		return nil, err
	}
	for _, root := range s.Roots() {
		list = append(list, material(root, purpose, owner))
	}
	return list, nil
}

// Set is the keys of one purpose and tenant. The first one encrypts.
type Set []*secrets.Key

// Open decrypts with any key of the set.
func (s Set) Open(sealed []byte, binding string) (string, bool) {
	for _, key := range s {
		if secret, ok := key.Open(sealed, binding); ok {
			return secret, true
		}
	}
	return "", false
}

// Derive returns the keys for a purpose and a tenant under the given roots.
func Derive(roots []*keyring.Root, purpose, owner string) (set Set, _ error) {
	for _, root := range roots {
		key, err := secrets.Derive(material(root, purpose, owner), purpose)
		if err != nil {
			return nil, err
		}
		set = append(set, key)
	}
	return set, nil
}

// For returns the keys for a purpose and a tenant.
func (k *Keys) For(ctx context.Context, purpose, owner string) (Set, error) {
	s, err := k.Use(ctx)
	if err != nil {
		return nil, err
	}
	return Derive(s.Roots(), purpose, owner)
}

// Check verifies the root in a transaction, which may be read-only.
func (k *Keys) Check(ctx context.Context, tx *store.Tx) error {
	s, err := k.Ring.Read(ctx, tx)
	return cmp.Or(err, s.Err())
}
