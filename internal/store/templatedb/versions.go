package templatedb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/template"
)

// PutVersion notes which guest an artifact has inside, by its sha256.
func PutVersion(ctx context.Context, tx *store.Tx, id template.ArtifactID, guest string) error {
	n, err := tx.Exec(ctx, `UPDATE artifact_version SET guest = ?, noted_us = ? WHERE artifact_id = ?`, []byte(guest), tx.Now.UnixMicro(), string(id))
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, nil, `INSERT INTO artifact_version (artifact_id, guest, noted_us) VALUES (?, ?, ?)`, string(id), []byte(guest), tx.Now.UnixMicro())
}

// Versions returns which guest each artifact has inside, of those that are known.
func Versions(ctx context.Context, tx *store.Tx, ids []template.ArtifactID) (map[template.ArtifactID]string, error) {
	return byArtifact(ctx, tx, `SELECT artifact_id, guest FROM artifact_version`, "artifact_id", ids)
}
