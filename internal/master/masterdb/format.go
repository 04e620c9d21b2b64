package masterdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Finalized reports whether the master may write formats that version 0.3.0 cannot read.
func (db *DB) Finalized(ctx context.Context) (bool, error) {
	return store.Read(ctx, db, func(tx *store.Tx) (bool, error) { return installdb.Finalized(ctx, tx, installdb.Format4) })
}

// CheckNamesAllowed fails while a master that does not know the names of sandboxes may still start.
func (db *DB) CheckNamesAllowed(ctx context.Context) error {
	i, err := store.ReadShared(ctx, db, func(tx *store.Tx) (installdb.Installation, error) { return installdb.Get(ctx, tx) })
	if err == nil && i.FinalizedStep < installdb.StepNames {
		return fault.New(fault.UpgradeNotFinalized, "name a sandbox")
	}
	return err
}

// UsesHostGuest is templatedb.UsesHostGuest. For most creates it needs no query.
func (db *DB) UsesHostGuest(ctx context.Context, d template.Definition) (bool, error) {
	if db.hostGuests.Load() && templatedb.BuiltWithDefaultGuest(d.Request) {
		return true, nil
	}
	uses, err := store.Read(ctx, db, func(tx *store.Tx) (bool, error) { return templatedb.UsesHostGuest(ctx, tx, d) })
	if uses {
		db.hostGuests.Store(true)
	}
	return uses, err
}
