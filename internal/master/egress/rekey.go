package egress

import (
	"context"
	"math"

	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

func ciphertextBinding(s tenant.Secret) string {
	if s.Name == "" {
		return authorityBinding
	}
	return secretBinding(s)
}

// Opens reports whether any of the roots decrypts one of secretdb.Ciphertexts.
func Opens(roots []*keyring.Root, s tenant.Secret) bool {
	keys, err := masterkey.Derive(roots, keyPurpose, s.Owner)
	_, ok := keys.Open(s.Sealed, ciphertextBinding(s))
	return ok && err == nil
}

// Rekey returns those of all tenants' secretdb.Ciphertexts that no known key opens. After a rotation, it
// re-encrypts the others with the current key.
func (svc *Service) Rekey(ctx context.Context, s keyring.State) (unreadable []tenant.Secret, _ error) {
	roots, write := s.Known, s.Rotated() && s.Current != nil
	if write {
		roots = s.Roots()
	}
	owners, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) { return secretdb.Owners(ctx, tx, "", math.MaxInt32) })
	for _, owner := range owners {
		list, err := svc.rekeyTenant(ctx, owner, roots, write)
		if err != nil {
			return nil, err
		}
		unreadable = append(unreadable, list...)
	}
	return unreadable, err
}

func (svc *Service) rekeyTenant(
	ctx context.Context, owner string, roots []*keyring.Root, write bool,
) (unreadable []tenant.Secret, _ error) {
	keys, err := masterkey.Derive(roots, keyPurpose, owner)
	if err != nil {
		return nil, err
	}
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]tenant.Secret, error) { return secretdb.Ciphertexts(ctx, tx, owner) })
	resealed := map[int][]byte{}
	for i, s := range list {
		binding := ciphertextBinding(s)
		if value, ok := keys.Open(s.Sealed, binding); !ok {
			unreadable = append(unreadable, s)
		} else if _, current := keys[0].Open(s.Sealed, binding); write && !current {
			resealed[i] = keys[0].Seal(value, binding)
		}
	}
	if err != nil || len(resealed) == 0 {
		return unreadable, err
	}
	return unreadable, svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := secretdb.Advance(ctx, tx, owner); err != nil { // This takes the lock that other writers also take first.
			return err
		}
		// After another rotation, this would put secrets back under a replaced key.
		if pinned, err := secretdb.PinnedKey(ctx, tx); err != nil || pinned != roots[0].ID {
			return err
		}
		for i, sealed := range resealed {
			if err := secretdb.ReplaceCiphertext(ctx, tx, list[i], sealed); err != nil {
				return err
			}
		}
		return nil
	})
}
