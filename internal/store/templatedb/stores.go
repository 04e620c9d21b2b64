package templatedb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// PutStore records which store has, or is about to receive, an artifact's data. Only that store can report
// the data as missing. While the artifact has no row, the record is the intent to remove that data.
func PutStore(ctx context.Context, tx *store.Tx, id template.ArtifactID, identity string) error {
	n, err := tx.Exec(ctx, `UPDATE artifact_store SET store = ?, noted_us = ? WHERE artifact_id = ?`, []byte(identity), tx.Now.UnixMicro(), string(id))
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, nil, `INSERT INTO artifact_store (artifact_id, store, noted_us) VALUES (?, ?, ?)`, string(id), []byte(identity), tx.Now.UnixMicro())
}

// StoreOf returns the identity of the store that has an artifact's data, or "" if none is recorded.
func StoreOf(ctx context.Context, tx *store.Tx, id template.ArtifactID) (identity string, err error) {
	r, err := GetStoreRecord(ctx, tx, id)
	return r.Identity, err
}

// StoreRecord is what PutStore wrote.
type StoreRecord struct {
	Identity string // empty if there is no record
	At       time.Time
}

// GetStoreRecord returns the store record of an artifact.
func GetStoreRecord(ctx context.Context, tx *store.Tx, id template.ArtifactID) (r StoreRecord, err error) {
	var at int64
	_, err = tx.Row(ctx, `SELECT store, noted_us FROM artifact_store WHERE artifact_id = ?`, []any{string(id)}, &r.Identity, &at)
	r.At = time.UnixMicro(at)
	return r, err
}

// RenameStore moves the records of a store to its copy.
func RenameStore(ctx context.Context, tx *store.Tx, from, to string) error {
	_, err := tx.Exec(ctx, `UPDATE artifact_store SET store = ? WHERE store = ?`, []byte(to), []byte(from))
	return err
}

// KnownArtifacts returns the IDs that have a row or a store record.
func KnownArtifacts(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT id FROM artifact UNION SELECT artifact_id FROM artifact_store`)
}

// ArtifactsInStore returns the IDs whose records name a store.
func ArtifactsInStore(ctx context.Context, tx *store.Tx, identity string) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT artifact_id FROM artifact_store WHERE store = ?`, []byte(identity))
}

// DeleteStore deletes the store record of an artifact.
func DeleteStore(ctx context.Context, tx *store.Tx, id template.ArtifactID) error {
	_, err := tx.Exec(ctx, `DELETE FROM artifact_store WHERE artifact_id = ?`, string(id))
	return err
}

// OrphanStores returns the IDs of nonexistent artifacts that have a store record older than before.
func OrphanStores(ctx context.Context, tx *store.Tx, before time.Time, limit int) ([]template.ArtifactID, error) {
	return store.Collect(ctx, tx, store.ScanValue[template.ArtifactID],
		`SELECT artifact_id FROM artifact_store WHERE noted_us < ? AND NOT EXISTS (SELECT 1 FROM artifact a WHERE a.id = artifact_store.artifact_id) ORDER BY artifact_id LIMIT ?`, before.UnixMicro(), limitOf(limit))
}

// ArtifactsWithoutStore returns the ready artifacts that have no store record, with IDs greater than after,
// ordered by ID.
func ArtifactsWithoutStore(ctx context.Context, tx *store.Tx, after template.ArtifactID, limit int) ([]template.Artifact, error) {
	return store.Collect(ctx, tx, scanArtifact, `SELECT `+artifactColumns+` FROM artifact WHERE state = 'ready' AND id > ? AND NOT EXISTS (SELECT 1 FROM artifact_store s WHERE s.artifact_id = artifact.id) ORDER BY id LIMIT ?`, string(after), limitOf(limit))
}

// PutSketch adds a sample of an artifact's chunks to the record that PutStore wrote, if there is one.
func PutSketch(ctx context.Context, tx *store.Tx, id template.ArtifactID, sketch string) error {
	_, err := tx.Exec(ctx, `UPDATE artifact_store SET sketch = ? WHERE artifact_id = ?`, sketch, string(id))
	return err
}

// Sketches returns what PutSketch stored. The value is empty for other artifacts.
func Sketches(ctx context.Context, tx *store.Tx, ids []template.ArtifactID) (map[template.ArtifactID]string, error) {
	return byArtifact(ctx, tx, `SELECT artifact_id, sketch FROM artifact_store`, "artifact_id", ids)
}
