package tenantdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// ReserveObject charges a tenant for an object that is about to be stored, or returns
// fault.QuotaExceeded. It never lowers the charge of a key.
func ReserveObject(ctx context.Context, tx *store.Tx, id, key string, size int64) error {
	s, err := LockStorage(ctx, tx, id)
	if err != nil {
		return err
	}
	var charged int64
	if _, err := tx.Row(ctx, `SELECT size_bytes FROM stored_object WHERE tenant_id = ? AND object_key = ?`, []any{id, key}, &charged); err != nil {
		return err
	}
	if err := s.Fit(size - charged); err != nil {
		return err
	}
	return RecordObject(ctx, tx, id, key, max(size, charged))
}

// RecordObject charges a tenant for an object, even beyond its quota.
func RecordObject(ctx context.Context, tx *store.Tx, id, key string, size int64) error {
	args := []any{size, tx.Now.UnixMicro(), id, key}
	n, err := tx.Exec(ctx, `UPDATE stored_object SET size_bytes = ?, changed_us = ? WHERE tenant_id = ? AND object_key = ?`, args...)
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO stored_object (size_bytes, changed_us, tenant_id, object_key) VALUES (?, ?, ?, ?)`, args...)
}

// ReleaseObject ends the charge for an object, unless it was charged less than minAge ago.
func ReleaseObject(ctx context.Context, tx *store.Tx, id, key string, minAge time.Duration) error {
	_, err := tx.Exec(ctx, `DELETE FROM stored_object WHERE tenant_id = ? AND object_key = ? AND changed_us <= ?`, id, key, tx.Now.Add(-minAge).UnixMicro())
	return err
}

// ObjectKeys returns the keys of the objects that a tenant is charged for.
func ObjectKeys(ctx context.Context, tx *store.Tx, id string) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT object_key FROM stored_object WHERE tenant_id = ?`, id)
}

// An object that was only found in the store is charged with a time of zero. Its row is no intent to
// delete it, because its users may be missing from the database too.

// RecordFoundObject charges a tenant for an object that was found, unless it has a row by now.
func RecordFoundObject(ctx context.Context, tx *store.Tx, id, key string, size int64) error {
	if exists, err := tx.Row(ctx, `SELECT 1 FROM stored_object WHERE tenant_id = ? AND object_key = ?`, []any{id, key}, new(int)); err != nil || exists {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO stored_object (size_bytes, changed_us, tenant_id, object_key) VALUES (?, 0, ?, ?)`, size, id, key)
}

// OwnObjectKeys is ObjectKeys without the objects that were only found.
func OwnObjectKeys(ctx context.Context, tx *store.Tx, id string) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT object_key FROM stored_object WHERE tenant_id = ? AND changed_us > 0`, id)
}
