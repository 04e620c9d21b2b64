package core

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

// Authenticate returns the issued API key with the given secret, or fault.Unauthenticated.
func (s *Store) Authenticate(ctx context.Context, secret string) (tenantdb.Key, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.CallTime, callTime))
	defer cancel()
	return store.Read(ctx, s.DB, func(tx *store.Tx) (tenantdb.Key, error) { return tenantdb.Authenticate(ctx, tx, secret) })
}
