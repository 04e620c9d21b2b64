package templatedb

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// nameBytes is how many of the 32 bytes of a stored key come from the image's name.
const nameBytes = 16

// storedKey replaces the start of an image's key with a hash of its tenant and of its name without the digest, so that
// the index of keys also finds the images of one name. Release 0.5.0 stored keys unchanged.
func storedKey(tenant, image string, key []byte) []byte {
	name, _, _ := strings.Cut(image, "@")
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", tenant, name))
	return slices.Concat(sum[:nameBytes], key[min(nameBytes, len(key)):])
}

// AddImageTemplate records that a job builds its template for creates from the image that its spec key identifies, and
// that the template may expire.
func AddImageTemplate(ctx context.Context, tx *store.Tx, j template.Job) error {
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO image_template (template_id, image_key, used_us) VALUES (?, ?, ?)`,
		string(j.TemplateID), storedKey(j.Tenant, j.ImageRef, j.SpecKey), tx.Now.UnixMicro())
}

// IndexImageName makes [FindPulledTemplate] find an image's template even if release 0.5.0 has recorded it.
func IndexImageName(ctx context.Context, tx *store.Tx, d template.Definition) error {
	var key []byte
	found, err := tx.Row(ctx, `SELECT image_key FROM image_template WHERE template_id = ?`, []any{string(d.ID)}, &key)
	if named := storedKey(d.Tenant, d.ImageRef, key); found && !bytes.Equal(named, key) {
		_, err = tx.Exec(ctx, `UPDATE image_template SET image_key = ? WHERE template_id = ?`, named, string(d.ID))
	}
	return err
}

// IsImageTemplate reports whether a template has that record.
func IsImageTemplate(ctx context.Context, tx *store.Tx, id template.ID) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM image_template WHERE template_id = ?`, []any{string(id)}, new(int))
}

// ImageTemplates returns which of some templates have that record.
func ImageTemplates(ctx context.Context, tx *store.Tx, ids []template.ID) ([]template.ID, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	return store.Collect(ctx, tx, store.ScanValue[template.ID], `SELECT template_id FROM image_template WHERE `+in("template_id", len(ids)), store.Strings(ids)...)
}

// imagesByKey joins the records that a condition on their key selects with their templates and artifacts.
func imagesByKey(tx *store.Tx) string {
	return `image_template i` + tx.ByIndex("image_template_key") + tx.OrderedJoin() + `definition d ON d.id = i.template_id` +
		tx.OrderedJoin() + `artifact a ON a.id = d.artifact_id`
}

// FindImageTemplate returns a ready template of an image that was last used at or after since, or "".
func FindImageTemplate(ctx context.Context, tx *store.Tx, tenant, image string, key []byte, since time.Time) (id template.ID, err error) {
	_, err = tx.Row(ctx, `SELECT d.id FROM `+imagesByKey(tx)+`
		WHERE i.image_key IN (?, ?) AND i.used_us >= ? AND d.state = ? AND a.state = ? ORDER BY i.used_us DESC LIMIT 1`,
		[]any{storedKey(tenant, image, key), key, since.UnixMicro(), string(template.Ready), string(template.ArtifactReady)}, &id)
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
	first, last := storedKey(tenant, image, nil), storedKey(tenant, image, bytes.Repeat([]byte{0xff}, sha256.Size))
	_, err = tx.Row(ctx, `SELECT d.id, i.used_us FROM `+imagesByKey(tx)+`
		WHERE i.image_key BETWEEN ? AND ? AND d.tenant = ? AND SUBSTR(d.image_ref, 1, ?) = ? AND d.state = ? AND a.state = ? ORDER BY i.used_us DESC LIMIT 1`,
		[]any{first, last, []byte(tenant), len(prefix), []byte(prefix), string(template.Ready), string(template.ArtifactReady)}, &id, &micros)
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
