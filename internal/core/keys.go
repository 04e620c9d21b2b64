package core

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

// Authenticate returns the issued API key with the given secret, or fault.Unauthenticated.
func (s *Store) Authenticate(ctx context.Context, secret string) (key tenantdb.Key, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.CallTime, callTime))
	defer cancel()
	err = s.DB.View(ctx, func(tx *store.Tx) (err error) {
		key, err = tenantdb.Authenticate(ctx, tx, secret)
		return err
	})
	return key, err
}
