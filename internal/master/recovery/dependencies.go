package recovery

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// adoptDependencies adds the tenant, the artifact and the template of a copy, if they are newer than the database.
func adoptDependencies(ctx context.Context, tx *store.Tx, r copies.Record) (err error) {
	if r.Tenant.ID != "" {
		err = adoptTenant(ctx, tx, r)
	}
	if err == nil && r.Artifact.ID != "" {
		err = adoptArtifact(ctx, tx, r)
	}
	if err == nil && r.Template.ID != "" {
		err = adoptTemplate(ctx, tx, r)
	}
	return err
}

func adoptTenant(ctx context.Context, tx *store.Tx, r copies.Record) error {
	t, err := tenantdb.Get(ctx, tx, r.Tenant.ID)
	if t.Deleted {
		return errDeleted
	}
	if !errors.Is(err, fault.TenantNotFound) {
		return err
	}
	if _, err := tenantdb.Add(ctx, tx, r.Tenant.Name, r.Tenant.Slug); err != nil {
		return err
	}
	return tenantdb.SaveSettings(ctx, tx, r.Tenant)
}

// towardsReady has the event that brings an artifact in each state closer to ready.
var towardsReady = map[template.ArtifactState]template.ArtifactEvent{
	template.ArtifactDeleting: template.OnArtifactDeleteFailed, template.ArtifactCleanup: template.OnArtifactUsed,
	template.ArtifactFailed: template.OnArtifactClaimed, template.ArtifactBuilding: template.OnArtifactStored,
}

func adoptArtifact(ctx context.Context, tx *store.Tx, r copies.Record) error {
	a := r.Artifact
	row, err := templatedb.GetArtifact(ctx, tx, a.ID)
	if errors.Is(err, fault.ArtifactNotFound) {
		row, err = templatedb.AddArtifact(ctx, tx, a)
	}
	if err != nil || row.State == template.ArtifactReady {
		return err
	}
	for a.State, a.Version = row.State, row.Version; a.State != template.ArtifactReady; {
		if a, err = templatedb.MoveArtifact(ctx, tx, a, towardsReady[a.State]); err != nil {
			return err
		}
	}
	if err := templatedb.PutManifest(ctx, tx, a.ID, r.ChunkManifest); err != nil || r.GuestVersion == "" {
		return err
	}
	return templatedb.PutVersion(ctx, tx, a.ID, r.GuestVersion)
}

// adoptTemplate gives a template its alias only if that is free.
func adoptTemplate(ctx context.Context, tx *store.Tx, r copies.Record) error {
	d := r.Template
	if _, err := templatedb.GetDefinition(ctx, tx, d.ID); !errors.Is(err, fault.TemplateNotFound) {
		return err
	}
	d.ArtifactID = r.Artifact.ID
	d, err := templatedb.AddDefinition(ctx, tx, d)
	if err != nil {
		return err
	}
	if d, err = templatedb.MoveDefinition(ctx, tx, d, template.OnAllReady); err != nil || r.Template.Alias == "" {
		return err
	}
	if _, taken, err := templatedb.DefinitionByAlias(ctx, tx, d.Tenant, r.Template.Alias); taken || err != nil {
		return err
	}
	_, _, err = templatedb.ClaimAlias(ctx, tx, d, r.Template.Alias, tx.Now)
	return err
}
