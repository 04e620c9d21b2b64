package durabledb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// IDsAfter returns a page of the IDs of the objects that have a copy, or an attempt to make one.
func IDsAfter(ctx context.Context, tx *store.Tx, after string, limit int) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM durable_copy WHERE id > ? ORDER BY id LIMIT ?`, after, limit)
}

// Count counts the objects that IDsAfter lists.
func Count(ctx context.Context, tx *store.Tx) (n int, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM durable_copy`, nil, &n)
	return n, err
}

// Condition is what the database knows of a copy's health.
type Condition struct {
	ID, Manifest            string
	Damaged                 bool
	ImageState, ImageSHA256 string // empty without an image
}

// Conditions returns the Condition of every copy that has a manifest.
func Conditions(ctx context.Context, tx *store.Tx) ([]Condition, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (c Condition, err error) {
		var state, sum []byte // may be NULL
		err = r.Scan(&c.ID, &c.Manifest, &c.Damaged, &state, &sum)
		c.ImageState, c.ImageSHA256 = string(state), string(sum)
		return c, err
	}, `SELECT c.id, c.manifest, LENGTH(c.damage) > 0, a.state, a.sha256 FROM durable_copy c LEFT JOIN artifact a ON a.id = c.artifact_id WHERE c.manifest <> ''`)
}

// OnHost returns the copies of the objects that a host holds.
func OnHost(ctx context.Context, tx *store.Tx, id host.ID) ([]sandbox.Copy, error) {
	return store.Collect(ctx, tx, scanCopy, selectCopies+` LEFT JOIN snapshot n ON n.id = c.id
		WHERE c.manifest <> '' AND COALESCE(v.host_id, n.host_id, s.host_id) = ?`, []byte(id))
}

// Damaged returns the damaged copies of objects that a host holds, unless their next upload is delayed.
func Damaged(ctx context.Context, tx *store.Tx) ([]sandbox.Copy, error) {
	return store.Collect(ctx, tx, scanCopy, selectCopies+` LEFT JOIN snapshot n ON n.id = c.id
		WHERE LENGTH(c.damage) > 0 AND c.retry_us <= ? AND LENGTH(COALESCE(v.host_id, n.host_id, s.host_id)) > 0 ORDER BY c.failures, c.kind`, tx.Now.UnixMicro())
}
