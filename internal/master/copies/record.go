package copies

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Record contains the rows that a copy needs, as they were at its upload. It is stored beside the copy as JSON, so the
// names of all fields below it are a stored format.
type Record struct {
	At       time.Time // by the database's clock
	Object   sandbox.Object
	Copy     transfer.Copy
	Autosave bool `json:",omitzero"` // The sandbox kept running after this save.

	Tenant   tenant.Tenant    `json:",omitzero"`
	Sandbox  sandbox.Sandbox  `json:",omitzero"`
	Snapshot sandbox.Snapshot `json:",omitzero"`
	Volume   sandbox.Volume   `json:",omitzero"`

	Template      template.Definition `json:",omitzero"`
	Artifact      template.Artifact   `json:",omitzero"`
	ChunkManifest string              `json:",omitzero"` // the artifact's manifest of chunks
	GuestVersion  string              `json:",omitzero"` // the guest that the artifact contains
}

// putRecords stores the records of an upload and of its volumes.
func (svc *Service) putRecords(ctx context.Context, sub Subject, sent transfer.Copy) error {
	r := Record{Object: sub.Object, Copy: sent, Autosave: sent.Kind == transfer.Autosave, Sandbox: sub.Sandbox, Snapshot: sub.Snapshot}
	if err := svc.DB.View(ctx, func(tx *store.Tx) error { return r.readDependencies(ctx, tx) }); err != nil {
		return err
	}
	var all []Record
	for _, v := range sub.Volumes {
		if sub.Kind == sandbox.KindVolume {
			r.Volume = v
		}
		for _, part := range sent.Volumes {
			if part.ID == string(v.ID) {
				all = append(all, Record{At: r.At, Object: v.Object(), Copy: part, Autosave: r.Autosave, Tenant: r.Tenant, Volume: v})
			}
		}
	}
	s, err := svc.OpenStore(ctx)
	if err != nil {
		return err
	}
	for _, r := range append(all, r) {
		encoded, err := json.Marshal(r)
		if err != nil {
			return err
		}
		if err := s.Put(ctx, r.Copy.Name, encoded); err != nil {
			return err
		}
	}
	return nil
}

func (r *Record) readDependencies(ctx context.Context, tx *store.Tx) (err error) {
	r.At = tx.Now
	r.Tenant, err = tenantdb.OfOwner(ctx, tx, r.Object.Tenant)
	if err = ignore.Error(err, fault.TenantNotFound); err != nil || r.Object.Kind == sandbox.KindVolume {
		return err
	}
	r.Template, err = templatedb.GetDefinition(ctx, tx, cmp.Or(r.Sandbox.TemplateID, r.Snapshot.TemplateID))
	if ignore.Error(err, fault.TemplateNotFound) != nil {
		return err
	}
	if r.Artifact, err = templatedb.GetArtifact(ctx, tx, template.ArtifactID(r.Copy.ArtifactID)); err != nil {
		return err
	}
	if r.ChunkManifest, err = templatedb.ManifestOf(ctx, tx, r.Artifact.ID); err != nil {
		return err
	}
	versions, err := templatedb.Versions(ctx, tx, []template.ArtifactID{r.Artifact.ID})
	r.GuestVersion = versions[r.Artifact.ID]
	return err
}

// readRecord returns the record of a copy. Without a readable one, it returns what the manifest says, and no
// rows. If no key opens that either, only Copy.Name is set.
func (svc *Service) readRecord(ctx context.Context, s GuardedStore, name string) (r Record, _ error) {
	encoded, err := s.Get(ctx, name)
	if err == nil {
		err = json.Unmarshal(encoded, &r)
		r.Sandbox.SetRequest(r.Sandbox.Request) // A record does not store the options that the request contains.
	}
	if !IsDamage(err) {
		return r, err
	}
	tenants, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]tenant.ID, error) { return tenantdb.IDs(ctx, tx) })
	if err != nil {
		return r, err
	}
	for _, owner := range append([]tenant.ID{tenant.OperatorOwner}, tenants...) {
		c, err := svc.Transfer.Describe(ctx, string(owner), name)
		switch {
		case err != nil && !IsDamage(err), errors.Is(err, fault.DurableCopyMissing):
			return r, err
		case c.ID == "":
			continue
		}
		r = Record{At: c.SavedAt, Object: sandbox.Object{Kind: sandbox.Kind(c.Kind), ID: c.ID, Tenant: string(owner)}, Copy: c}
		r.Autosave = c.Kind == transfer.Autosave
		if r.Autosave {
			r.Object.Kind = sandbox.KindSandbox
		}
		break
	}
	r.Copy.Name = name
	return r, nil
}

// Describing returns the row c, completed with what the manifest part says about the copy.
func Describing(c sandbox.Copy, part transfer.Copy) (_ sandbox.Copy, err error) {
	c.Manifest = part.Name
	c.AsOf = part.SavedAt
	c.Bytes = part.Bytes
	c.WithMemory = part.WithMemory
	c.ArtifactID = template.ArtifactID(part.ArtifactID)
	c.HostGeneration = sandbox.Generation(part.Generation)
	c.Needs, err = json.Marshal(part.Needs)
	return c, err
}
