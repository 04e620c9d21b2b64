package masterdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// Finalized reports whether the master may write formats that version 0.3.0 cannot read.
func (db *DB) Finalized(ctx context.Context) (bool, error) {
	return store.Read(ctx, db, func(tx *store.Tx) (bool, error) { return installdb.Finalized(ctx, tx, installdb.Format4) })
}
