package templatedb

import (
	"context"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// AddImageTemplate records that a template is built for creates from the image that key identifies, and may expire.
func AddImageTemplate(ctx context.Context, tx *store.Tx, id template.ID, key []byte) error {
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO image_template (template_id, image_key, used_us) VALUES (?, ?, ?)`, string(id), key, tx.Now.UnixMicro())
}

// IsImageTemplate reports whether a template has that record.
func IsImageTemplate(ctx context.Context, tx *store.Tx, id template.ID) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM image_template WHERE template_id = ?`, []any{string(id)}, new(int))
}

// FindImageTemplate returns a ready template of an image that was last used at or after since, or "".
func FindImageTemplate(ctx context.Context, tx *store.Tx, key []byte, since time.Time) (id template.ID, err error) {
	_, err = tx.Row(ctx, `SELECT d.id FROM image_template i JOIN definition d ON d.id = i.template_id JOIN artifact a ON a.id = d.artifact_id
		WHERE i.image_key = ? AND i.used_us >= ? AND d.state = ? AND a.state = ? ORDER BY i.used_us DESC LIMIT 1`,
		[]any{key, since.UnixMicro(), string(template.Ready), string(template.ArtifactReady)}, &id)
	return id, err
}

// FindPulledTemplate returns the tenant's ready template of an image that was last used, and the time of that use.
// The ID is empty if there is none. Without a digest, image matches each digest that its name has had.
func FindPulledTemplate(ctx context.Context, tx *store.Tx, tenant, image string) (id template.ID, used time.Time, err error) {
	prefix := image
	if !strings.Contains(image, "@") {
		prefix += "@"
	}
	var micros int64
	_, err = tx.Row(ctx, `SELECT d.id, i.used_us FROM image_template i JOIN definition d ON d.id = i.template_id JOIN artifact a ON a.id = d.artifact_id
		WHERE d.tenant = ? AND SUBSTR(d.image_ref, 1, ?) = ? AND d.state = ? AND a.state = ? ORDER BY i.used_us DESC LIMIT 1`,
		[]any{[]byte(tenant), len(prefix), []byte(prefix), string(template.Ready), string(template.ArtifactReady)}, &id, &micros)
	return id, time.UnixMicro(micros), err
}

// TouchImageTemplate records a use. It returns fault.VersionConflict if the template has expired.
func TouchImageTemplate(ctx context.Context, tx *store.Tx, id template.ID) error {
	return tx.ExecVersioned(ctx, `UPDATE image_template SET used_us = ? WHERE template_id = ?`, tx.Now.UnixMicro(), string(id))
}

// UnusedImageTemplates returns those that were last used before a time, oldest first.
func UnusedImageTemplates(ctx context.Context, tx *store.Tx, before time.Time, limit int) ([]template.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[template.ID], `SELECT template_id FROM image_template WHERE used_us < ? ORDER BY used_us LIMIT ?`, before.UnixMicro(), limitOf(limit))
}

// RemoveImageTemplate removes the record of a template if it was last used before a time.
func RemoveImageTemplate(ctx context.Context, tx *store.Tx, id template.ID, before time.Time) (removed bool, _ error) {
	n, err := tx.Exec(ctx, `DELETE FROM image_template WHERE template_id = ? AND used_us < ?`, string(id), before.UnixMicro())
	return n > 0, err
}

// LockUnnamed reports whether a template exists, has no alias or tag and is not shared. It locks its row.
func LockUnnamed(ctx context.Context, tx *store.Tx, id template.ID) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM definition WHERE id = ? AND state <> 'deleting' AND `+unnamed+tx.ForUpdate(), []any{string(id)}, new(int))
}
