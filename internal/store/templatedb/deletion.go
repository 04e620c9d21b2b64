package templatedb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// retainedCopiesOf selects the durable copies that need an artifact, and that a recovery could still use.
const retainedCopiesOf = `FROM durable_manifest m WHERE m.status IN ('replaced', 'unknown') AND m.artifact_id = `

// CopiesNeeding counts the durable copies of sandboxes, and the retained copies, that need an artifact.
func CopiesNeeding(ctx context.Context, tx *store.Tx, id template.ArtifactID) (n int64, err error) {
	_, err = tx.Row(ctx, `SELECT (SELECT COUNT(*) `+sandboxCopiesOf+`?) + (SELECT COUNT(*) `+retainedCopiesOf+`?)`, []any{string(id), string(id)}, &n)
	return n, err
}

// ReviveArtifact cancels the release of an artifact. Garbage collection releases it again if it stays unused.
func ReviveArtifact(ctx context.Context, tx *store.Tx, a template.Artifact) (err error) {
	if a.State == template.ArtifactDeleting {
		if a, err = MoveArtifact(ctx, tx, a, template.OnArtifactDeleteFailed); err != nil {
			return err
		}
	}
	_, err = MoveArtifact(ctx, tx, a, template.OnArtifactUsed)
	return err
}

// ReviveIfOvertaken cancels the release of an artifact if a recovery has voided it, or a durable copy that
// needs the artifact has been found since. Every step of a deletion calls it first.
func ReviveIfOvertaken(ctx context.Context, tx *store.Tx, a template.Artifact) (revived bool, _ error) {
	inst, err := installdb.Get(ctx, tx)
	if err != nil {
		return false, err
	}
	copies, err := CopiesNeeding(ctx, tx, a.ID)
	if err != nil || copies == 0 && !inst.Voids(a.ChangedAt) {
		return false, err
	}
	return true, ReviveArtifact(ctx, tx, a)
}

// PutTombstone records that an artifact was deleted.
func PutTombstone(ctx context.Context, tx *store.Tx, id template.ArtifactID) error {
	n, err := tx.Exec(ctx, `UPDATE artifact_tombstone SET deleted_us = ? WHERE artifact_id = ?`, tx.Now.UnixMicro(), string(id))
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, nil, `INSERT INTO artifact_tombstone (artifact_id, deleted_us) VALUES (?, ?)`, string(id), tx.Now.UnixMicro())
}

// DeletedAfter reports whether an artifact has a tombstone that is newer than t.
func DeletedAfter(ctx context.Context, tx *store.Tx, id template.ArtifactID, t time.Time) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM artifact_tombstone WHERE artifact_id = ? AND deleted_us > ?`, []any{string(id), t.UnixMicro()}, new(int))
}

// PruneTombstones deletes the tombstones that are older than before.
func PruneTombstones(ctx context.Context, tx *store.Tx, before time.Time) error {
	_, err := tx.Exec(ctx, `DELETE FROM artifact_tombstone WHERE deleted_us < ?`, before.UnixMicro())
	return err
}
