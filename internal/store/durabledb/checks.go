package durabledb

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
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

// IDAt returns the ID at a position in the list of IDsAfter, or "".
func IDAt(ctx context.Context, tx *store.Tx, position int) (string, error) {
	id, _, err := store.First(ctx, tx, store.ScanValue[string], `SELECT id FROM durable_copy ORDER BY id LIMIT 1 OFFSET ?`, position)
	return id, err
}

// Conditions returns the Condition of a page of the copies that have a manifest, by ID.
func Conditions(ctx context.Context, tx *store.Tx, after string, limit int) ([]Condition, error) {
	return conditions(ctx, tx, `durable_copy c LEFT JOIN artifact a ON a.id = c.artifact_id`, `c.id > ? ORDER BY c.id LIMIT ?`, after, limit)
}

// OfChangedImages returns the Condition of up to limit copies whose image has failed or become ready since a time.
func OfChangedImages(ctx context.Context, tx *store.Tx, since time.Time, limit int) ([]Condition, error) {
	return conditions(ctx, tx, `artifact a`+tx.ByIndex("artifact_changed")+tx.OrderedJoin()+`durable_copy c ON c.artifact_id = a.id`,
		`a.state IN (?, ?) AND a.changed_us >= ? LIMIT ?`, string(template.ArtifactReady), string(template.ArtifactFailed), since.UnixMicro(), limit)
}

func conditions(ctx context.Context, tx *store.Tx, from, where string, args ...any) ([]Condition, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (c Condition, err error) {
		var state, sum []byte // may be NULL
		err = r.Scan(&c.ID, &c.Manifest, &c.Damaged, &state, &sum)
		c.ImageState, c.ImageSHA256 = string(state), string(sum)
		return c, err
	}, `SELECT c.id, c.manifest, LENGTH(c.damage) > 0, a.state, a.sha256 FROM `+from+` WHERE c.manifest <> '' AND `+where, args...)
}

// OnHost returns the copies of the objects that a host holds.
func OnHost(ctx context.Context, tx *store.Tx, id host.ID) ([]sandbox.Copy, error) {
	return store.Collect(ctx, tx, scanCopy, selectCopies+` LEFT JOIN snapshot n ON n.id = c.id
		WHERE c.manifest <> '' AND COALESCE(v.host_id, n.host_id, s.host_id) = ? AND c.id IN (SELECT id FROM (
			SELECT id FROM sandbox WHERE host_id = ? UNION ALL SELECT id FROM snapshot WHERE host_id = ? UNION ALL SELECT id FROM volume WHERE host_id = ?) held)`,
		slices.Repeat([]any{[]byte(id)}, 4)...)
}

// Damaged returns the damaged copies of objects that a host holds, unless their next upload is delayed.
func Damaged(ctx context.Context, tx *store.Tx) ([]sandbox.Copy, error) {
	return store.Collect(ctx, tx, scanCopy, selectCopies+` LEFT JOIN snapshot n ON n.id = c.id
		WHERE c.damage > x'' AND c.retry_us <= ? AND LENGTH(COALESCE(v.host_id, n.host_id, s.host_id)) > 0 ORDER BY c.failures, c.kind`, tx.Now.UnixMicro())
}
