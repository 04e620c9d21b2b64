package secretdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
)

// PinnedKey returns the ID of the installation's encryption key, or "" before its first use.
func PinnedKey(ctx context.Context, tx *store.Tx) (id string, err error) {
	_, err = tx.Row(ctx, `SELECT key_id FROM master_key WHERE id = 1`, nil, &id)
	return id, err
}

// PinKey changes the result of PinnedKey, or returns fault.VersionConflict if it is no longer from.
func PinKey(ctx context.Context, tx *store.Tx, from, to string) error {
	if from == "" {
		return tx.Insert(ctx, fault.VersionConflict, `INSERT INTO master_key (id, key_id) VALUES (1, ?)`, to)
	}
	return tx.ExecVersioned(ctx, `UPDATE master_key SET key_id = ? WHERE id = 1 AND key_id = ?`, to, from)
}

// History holds the keys that one key replaced, encrypted with it.
type History struct {
	KeyID   string
	Sealed  []byte
	Written time.Time
}

// Histories returns all histories, by key ID.
func Histories(ctx context.Context, tx *store.Tx) (map[string]History, error) {
	list, err := store.Collect(ctx, tx, func(r store.Scanner) (h History, err error) {
		var written int64
		err = r.Scan(&h.KeyID, &h.Sealed, &written)
		h.Written = time.UnixMicro(written)
		return h, err
	}, `SELECT key_id, sealed, written_us FROM key_history`)
	byID := map[string]History{}
	for _, h := range list {
		byID[h.KeyID] = h
	}
	return byID, err
}

// PutHistory adds or replaces the history of a key.
func PutHistory(ctx context.Context, tx *store.Tx, keyID string, sealed []byte) error {
	args := []any{sealed, tx.Now.UnixMicro(), keyID}
	if n, err := tx.Exec(ctx, `UPDATE key_history SET sealed = ?, written_us = ? WHERE key_id = ?`, args...); n > 0 || err != nil {
		return err
	}
	return tx.Insert(ctx, fault.VersionConflict, `INSERT INTO key_history (sealed, written_us, key_id) VALUES (?, ?, ?)`, args...)
}

// PutHolder stores a process's report. Its first one also removes the expired reports.
func PutHolder(ctx context.Context, tx *store.Tx, id string, report []byte, lifetime time.Duration) error {
	args := []any{report, tx.Now.UnixMicro(), id}
	if n, err := tx.Exec(ctx, `UPDATE key_holder SET report = ?, seen_us = ? WHERE id = ?`, args...); n > 0 || err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, `DELETE FROM key_holder WHERE seen_us < ?`, tx.Now.Add(-lifetime).UnixMicro()); err != nil {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO key_holder (report, seen_us, id) VALUES (?, ?, ?)`, args...)
}

// DeleteHolder removes a process's report.
func DeleteHolder(ctx context.Context, tx *store.Tx, id string) error {
	_, err := tx.Exec(ctx, `DELETE FROM key_holder WHERE id = ?`, id)
	return err
}

// Holders returns the reports that have not expired.
func Holders(ctx context.Context, tx *store.Tx, lifetime time.Duration) ([][]byte, error) {
	return store.Collect(ctx, tx, store.ScanValue[[]byte], `SELECT report FROM key_holder WHERE seen_us >= ? ORDER BY id`, tx.Now.Add(-lifetime).UnixMicro())
}
