package templatedb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
)

const builtArtifacts = ` FROM artifact WHERE state IN ('ready', 'failed') AND size_bytes > 0`

// BuiltAfter returns a page of the IDs of the artifacts that the store should have, including lost ones.
func BuiltAfter(ctx context.Context, tx *store.Tx, after string, limit int) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id`+builtArtifacts+` AND id > ? ORDER BY id LIMIT ?`, after, limit)
}

// CountBuilt counts the artifacts that BuiltAfter lists.
func CountBuilt(ctx context.Context, tx *store.Tx) (n int, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*)`+builtArtifacts, nil, &n)
	return n, err
}
