package durabledb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
)

// PinnedStore returns the identity of the object store that has the copies, or "" before its first use.
func PinnedStore(ctx context.Context, tx *store.Tx) (identity string, err error) {
	_, err = tx.Row(ctx, `SELECT store_id FROM durable_store WHERE id = 1`, nil, &identity)
	return identity, err
}

// PinStore records identity unless there is one already, and returns the recorded one.
func PinStore(ctx context.Context, tx *store.Tx, identity string) (string, error) {
	if pinned, err := PinnedStore(ctx, tx); pinned != "" || err != nil {
		return pinned, err
	}
	return identity, tx.Insert(ctx, store.ErrLostRace, `INSERT INTO durable_store (id, store_id) VALUES (1, ?)`, identity)
}

// LeaveStore is UnpinStore if the database has made no copy there, and reports whether that is so.
func LeaveStore(ctx context.Context, tx *store.Tx) (bool, error) {
	if used, err := tx.Row(ctx, `SELECT 1 FROM durable_manifest WHERE status NOT IN (?, ?) LIMIT 1`, []any{string(Unknown), string(Erased)}, new(int)); used || err != nil {
		return false, err
	}
	if _, err := tx.Exec(ctx, `DELETE FROM durable_manifest WHERE status = ?`, string(Unknown)); err != nil {
		return false, err
	}
	return true, UnpinStore(ctx, tx)
}

// UnpinStore lets the next use record another store.
func UnpinStore(ctx context.Context, tx *store.Tx) error {
	_, err := tx.Exec(ctx, `DELETE FROM durable_store WHERE id = 1`)
	return err
}
