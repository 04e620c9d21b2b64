package durabledb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
)

const (
	lostKey      = "the copy was written before the encryption key was reset"
	notMarkedYet = ` WHERE manifest <> '' AND damage <> ?`
)

// CountEncrypted returns the number of copies that MarkKeyLost would change.
func CountEncrypted(ctx context.Context, tx *store.Tx) (n int, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM durable_copy`+notMarkedYet, []any{[]byte(lostKey)}, &n)
	return n, err
}

// MarkKeyLost marks every stored copy as damaged.
func MarkKeyLost(ctx context.Context, tx *store.Tx) error {
	_, err := tx.Exec(ctx, `UPDATE durable_copy SET damage = ?, retry_us = 0`+notMarkedYet, []byte(lostKey), []byte(lostKey))
	return err
}

// NeedsKey reports whether the database records an upload or a copy.
func NeedsKey(ctx context.Context, tx *store.Tx) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM durable_manifest WHERE status IN (?, ?) LIMIT 1`, []any{string(Uploading), string(Published)}, new(int))
}
