package templatedb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// sandboxCopiesOf selects the durable copies of live sandboxes that need an artifact.
const sandboxCopiesOf = `FROM durable_copy c JOIN sandbox b ON b.id = c.id AND b.state NOT IN ('terminating', 'terminated') WHERE c.artifact_id = `

// UnusedArtifacts returns the ready or failed artifacts that last changed before the given time and that no
// template, active job or saved state refers to, oldest first. The query itself excludes referenced artifacts,
// so they cannot fill the page and hide unused ones.
func UnusedArtifacts(ctx context.Context, tx *store.Tx, before time.Time, limit int) ([]template.Artifact, error) {
	return store.Collect(ctx, tx, scanArtifact, `SELECT `+artifactColumns+` FROM artifact a
		WHERE state IN ('ready', 'failed') AND changed_us < ?
		AND NOT EXISTS (SELECT 1 FROM definition d WHERE d.artifact_id = a.id AND d.state NOT IN ('deleting', 'gone'))
		AND NOT EXISTS (SELECT 1 FROM job j WHERE j.artifact_id = a.id AND j.state NOT IN ('ready', 'failed'))
		AND NOT EXISTS (SELECT 1 FROM snapshot s WHERE s.artifact_id = a.id AND s.state IN ('creating', 'ready'))
		AND NOT EXISTS (SELECT 1 `+sandboxCopiesOf+`a.id)
		AND NOT EXISTS (SELECT 1 `+retainedCopiesOf+`a.id)
		ORDER BY changed_us, id LIMIT ?`, before.UnixMicro(), limitOf(limit))
}

// DeferArtifact moves a blocked artifact to the back of the queue for its state. It does nothing if a is
// stale, or if a recovery has voided its release.
func DeferArtifact(ctx context.Context, tx *store.Tx, a template.Artifact) error {
	inst, err := installdb.Get(ctx, tx)
	if err != nil || inst.Voids(a.ChangedAt) {
		return err
	}
	_, err = tx.Exec(ctx, `UPDATE artifact SET changed_us = ? WHERE id = ? AND state = ? AND version = ?`, tx.Now.UnixMicro(), string(a.ID), string(a.State), a.Version)
	return err
}

// DeferDefinition moves a blocked template to the back of the queue for its state. It does nothing if d is
// stale.
func DeferDefinition(ctx context.Context, tx *store.Tx, d template.Definition) error {
	_, err := tx.Exec(ctx, `UPDATE definition SET changed_us = ? WHERE id = ? AND state = ? AND version = ?`, tx.Now.UnixMicro(), string(d.ID), string(d.State), d.Version)
	return err
}

// orphanReplicas selects replicas with neither a template nor an active job. They arise when a host's
// result is recorded after the template was deleted.
const orphanReplicas = ` FROM replica r WHERE r.changed_us < ?
	AND NOT EXISTS (SELECT 1 FROM definition d WHERE d.id = r.template_id)
	AND NOT EXISTS (SELECT 1 FROM job j WHERE j.template_id = r.template_id AND j.state NOT IN ('ready', 'failed'))`

// OrphanReplicas returns up to limit replicas whose template no longer exists.
func OrphanReplicas(ctx context.Context, tx *store.Tx, before time.Time, limit int) ([]template.Replica, error) {
	return store.Collect(ctx, tx, scanReplica, `SELECT `+replicaColumns+orphanReplicas+` ORDER BY changed_us, template_id, host_id LIMIT ?`, before.UnixMicro(), limitOf(limit))
}

// RemoveReplica removes the row of a replica, unless it changed meanwhile.
func RemoveReplica(ctx context.Context, tx *store.Tx, p template.Replica) error {
	_, err := tx.Exec(ctx, `DELETE FROM replica WHERE template_id = ? AND host_id = ? AND version = ?`, string(p.TemplateID), []byte(p.HostID), p.Version)
	return err
}

// OrphanPlacements returns up to limit placements whose artifact no longer exists.
func OrphanPlacements(ctx context.Context, tx *store.Tx, before time.Time, limit int) ([]template.Placement, error) {
	return store.Collect(ctx, tx, scanPlacement, `SELECT artifact_id, host_id, created_us FROM placement p WHERE created_us < ?
		AND NOT EXISTS (SELECT 1 FROM artifact a WHERE a.id = p.artifact_id) ORDER BY created_us, artifact_id, host_id LIMIT ?`, before.UnixMicro(), limitOf(limit))
}

// DeferPlacement moves a placement that could not be removed to the back of the cleanup queue.
func DeferPlacement(ctx context.Context, tx *store.Tx, p template.Placement) error {
	_, err := tx.Exec(ctx, `UPDATE placement SET created_us = ? WHERE artifact_id = ? AND host_id = ?`, tx.Now.UnixMicro(), string(p.ArtifactID), []byte(p.HostID))
	return err
}
