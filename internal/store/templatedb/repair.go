package templatedb

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// DefinitionsAfter returns up to limit eager templates in the given states with IDs greater than after, ordered
// by ID.
func DefinitionsAfter(ctx context.Context, tx *store.Tx, after template.ID, limit int, states ...template.State) ([]template.Definition, error) {
	args := append([]any{string(after)}, store.Strings(states)...)
	return store.Collect(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition`+tx.ByIndex("definition_eager")+` WHERE on_demand = 0 AND id > ? AND `+in("state", len(states))+` ORDER BY id LIMIT ?`, append(args, limitOf(limit))...)
}

// ArtifactsAfter returns up to limit artifacts in a state with IDs greater than after, ordered by ID.
func ArtifactsAfter(ctx context.Context, tx *store.Tx, after template.ArtifactID, limit int, state template.ArtifactState) ([]template.Artifact, error) {
	index, hasState := tx.ByIndex("artifact_changed"), "state = ?"
	if state == template.ArtifactReady { // nearly all are, so keep the database from sorting them
		index, hasState = tx.ByKey("artifact"), "CONCAT(state) = ?"
	}
	return store.Collect(ctx, tx, scanArtifact, `SELECT `+artifactColumns+` FROM artifact`+index+` WHERE id > ? AND `+hasState+` ORDER BY id LIMIT ?`, string(after), string(state), limitOf(limit))
}

// DefinitionsOf returns up to limit templates that use an artifact, ordered by ID.
func DefinitionsOf(ctx context.Context, tx *store.Tx, id template.ArtifactID, limit int) ([]template.Definition, error) {
	return store.Collect(ctx, tx, scanDefinition, `SELECT `+definitionColumns+` FROM definition WHERE artifact_id = ? ORDER BY id LIMIT ?`, string(id), limitOf(limit))
}

// LatestRequest returns a template's newest create or redo job, which holds its build request.
func LatestRequest(ctx context.Context, tx *store.Tx, id template.ID) (template.Job, bool, error) {
	return store.First(ctx, tx, scanJob, `SELECT `+jobColumns+` FROM job WHERE template_id = ? AND operation IN (?, ?) ORDER BY attempt_no DESC LIMIT 1`, string(id), string(template.OpCreate), string(template.OpRedo))
}

// TouchDefinition increments a template's version, so that writes based on earlier reads conflict. It
// returns fault.VersionConflict if d is stale.
func TouchDefinition(ctx context.Context, tx *store.Tx, d template.Definition) (template.Definition, error) {
	n, err := tx.Exec(ctx, `UPDATE definition SET version = version + 1 WHERE id = ? AND state = ? AND version = ?`, string(d.ID), string(d.State), d.Version)
	if err == nil && n == 0 {
		err = fmt.Errorf("template %s: %w", d.ID, fault.VersionConflict)
	}
	d.Version++
	return d, err
}
