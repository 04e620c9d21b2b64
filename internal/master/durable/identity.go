package durable

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// errOtherStore includes its remedy, because it reaches logs and users as the cause of other errors.
var errOtherStore = errors.New("all masters must share artifact_store.state_dir or the bucket; if the store was lost or moved, see docs/guides/durable.md")

// SameStore returns a check that accepts only the first store that any master has used.
func SameStore(db *masterdb.DB) func(ctx context.Context, identity string) error {
	return func(ctx context.Context, identity string) error {
		pinned, err := store.Read(ctx, db, func(tx *store.Tx) (string, error) { return durabledb.PinnedStore(ctx, tx) })
		if err == nil && pinned == "" {
			err = db.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
				pinned, err = durabledb.PinStore(ctx, tx, identity)
				return err
			})
		}
		if err != nil || pinned == identity {
			return err
		}
		return fault.Wrap(fault.StoreUnavailable, errOtherStore, "this master has the store %s, but durable copies are in %s", identity, pinned)
	}
}
