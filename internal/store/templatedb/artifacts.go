package templatedb

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const artifactColumns = `id, content_key, state, version, image_ref, digest, sha256, size_bytes, backend, location, token, image_config, error, created_us, changed_us`

// AddArtifact stores a new artifact in its initial state. It returns fault.AlreadyExists for a duplicate
// content key.
func AddArtifact(ctx context.Context, tx *store.Tx, a template.Artifact) (template.Artifact, error) {
	a.State, a.Version, a.CreatedAt, a.ChangedAt = template.Artifacts.Initial(), 1, tx.Now, tx.Now
	config, err := json.Marshal(a.ImageConfig)
	if err != nil {
		return a, err
	}
	return a, tx.Insert(ctx, fault.New(fault.AlreadyExists, "artifact %s", a.ID),
		`INSERT INTO artifact (`+artifactColumns+`) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
		string(a.ID), []byte(a.ContentKey), string(a.State), a.Version, []byte(a.ImageRef), []byte(a.Digest), []byte(a.SHA256), a.SizeBytes, a.Backend, []byte(a.Location), []byte(a.Token), config, []byte(a.Error),
		a.CreatedAt.UnixMicro(), a.ChangedAt.UnixMicro())
}

func scanArtifact(r store.Scanner) (a template.Artifact, err error) {
	var config, failure []byte
	var created, changed int64
	err = r.Scan(&a.ID, &a.ContentKey, &a.State, &a.Version, &a.ImageRef, &a.Digest, &a.SHA256, &a.SizeBytes, &a.Backend, &a.Location, &a.Token, &config, &failure, &created, &changed)
	if err != nil {
		return a, err
	}
	a.Error, a.CreatedAt, a.ChangedAt = string(failure), time.UnixMicro(created), time.UnixMicro(changed)
	return a, json.Unmarshal(config, &a.ImageConfig)
}

// GetArtifact returns an artifact, or fault.ArtifactNotFound.
func GetArtifact(ctx context.Context, tx *store.Tx, id template.ArtifactID) (template.Artifact, error) {
	a, ok, err := store.First(ctx, tx, scanArtifact, `SELECT `+artifactColumns+` FROM artifact WHERE id = ?`, string(id))
	if err == nil && (!ok || a.ID != id) { // MySQL ignores trailing spaces
		err = NoArtifact(id)
	}
	return a, err
}

// ArtifactFilter narrows ListArtifacts. Zero fields are ignored.
type ArtifactFilter struct {
	States        []template.ArtifactState
	ChangedBefore time.Time
	Limit         int // default 100
}

// ListArtifacts returns artifacts, least recently changed first.
func ListArtifacts(ctx context.Context, tx *store.Tx, f ArtifactFilter) ([]template.Artifact, error) {
	var w store.Where
	w.AndIn("state", store.Strings(f.States))
	w.AndIf(!f.ChangedBefore.IsZero(), "changed_us < ?", f.ChangedBefore.UnixMicro())
	return store.Collect(ctx, tx, scanArtifact, `SELECT `+artifactColumns+` FROM artifact`+w.SQL()+` ORDER BY changed_us, id LIMIT ?`, append(w.Args, limitOf(f.Limit))...)
}

// MoveArtifact is the only function that changes an artifact's state. It also writes the other mutable
// fields of a.
func MoveArtifact(ctx context.Context, tx *store.Tx, a template.Artifact, on template.ArtifactEvent) (template.Artifact, error) {
	to, err := template.Artifacts.Step(a.State, on, fsm.None{})
	if err != nil {
		return a, fmt.Errorf("artifact %s: %w", a.ID, err)
	}
	config, err := json.Marshal(a.ImageConfig)
	if err != nil {
		return a, err
	}
	err = tx.ExecVersioned(ctx, `UPDATE artifact SET state = ?, version = version + 1, sha256 = ?, size_bytes = ?, backend = ?, location = ?, token = ?, image_config = ?, error = ?, changed_us = ? WHERE id = ? AND state = ? AND version = ?`,
		string(to), []byte(a.SHA256), a.SizeBytes, a.Backend, []byte(a.Location), []byte(a.Token), config, []byte(a.Error), tx.Now.UnixMicro(), string(a.ID), string(a.State), a.Version)
	if err != nil {
		return a, fmt.Errorf("artifact %s: %s: %w", a.ID, on, err)
	}
	tx.LogTransition("artifact", string(a.ID), string(on), string(a.State), string(to))
	a.State, a.Version, a.ChangedAt = to, a.Version+1, tx.Now
	return a, nil
}

// RemoveArtifact deletes the rows of an artifact whose data has been removed.
func RemoveArtifact(ctx context.Context, tx *store.Tx, a template.Artifact) error {
	a, err := MoveArtifact(ctx, tx, a, template.OnArtifactRemoved)
	if err != nil {
		return err
	}
	if _, err = tx.Exec(ctx, `DELETE FROM artifact_version WHERE artifact_id = ?`, string(a.ID)); err != nil {
		return err
	}
	if err = PutManifest(ctx, tx, a.ID, ""); err != nil {
		return err
	}
	if err = DeleteStore(ctx, tx, a.ID); err != nil {
		return err
	}
	if err = PutTombstone(ctx, tx, a.ID); err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `DELETE FROM artifact WHERE id = ? AND version = ?`, string(a.ID), a.Version)
	return err
}

// ArtifactReferences counts the users of an artifact: templates that are not being deleted, active jobs,
// snapshots and durable copies.
func ArtifactReferences(ctx context.Context, tx *store.Tx, id template.ArtifactID) (int64, error) {
	var definitions, jobs, snapshots, copies int64
	_, err := tx.Row(ctx, `SELECT COUNT(*) FROM definition WHERE artifact_id = ? AND state NOT IN ('deleting', 'gone')`, []any{string(id)}, &definitions)
	if err == nil {
		_, err = tx.Row(ctx, `SELECT COUNT(*) FROM job WHERE artifact_id = ? AND state NOT IN ('ready', 'failed')`, []any{string(id)}, &jobs)
	}
	if err == nil { // restoring a snapshot needs its base artifact
		_, err = tx.Row(ctx, `SELECT COUNT(*) FROM snapshot WHERE artifact_id = ? AND state IN ('creating', 'ready')`, []any{string(id)}, &snapshots)
	}
	if err == nil {
		copies, err = CopiesNeeding(ctx, tx, id)
	}
	return definitions + jobs + snapshots + copies, err
}

// PutPlacement records that a host has an artifact. It refreshes the timestamp, because earlier reports may
// date from when the host had lost it.
func PutPlacement(ctx context.Context, tx *store.Tx, id template.ArtifactID, h host.ID) error {
	n, err := tx.Exec(ctx, `UPDATE placement SET created_us = ? WHERE artifact_id = ? AND host_id = ?`, tx.Now.UnixMicro(), string(id), []byte(h))
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, nil, `INSERT INTO placement (artifact_id, host_id, created_us) VALUES (?, ?, ?)`, string(id), []byte(h), tx.Now.UnixMicro())
}

// ListPlacements returns an artifact's placements, ordered by host.
func ListPlacements(ctx context.Context, tx *store.Tx, id template.ArtifactID) ([]template.Placement, error) {
	return store.Collect(ctx, tx, scanPlacement, `SELECT artifact_id, host_id, created_us FROM placement WHERE artifact_id = ? ORDER BY host_id`, string(id))
}

// DeletePlacement records that a host no longer has an artifact.
func DeletePlacement(ctx context.Context, tx *store.Tx, id template.ArtifactID, h host.ID) error {
	_, err := tx.Exec(ctx, `DELETE FROM placement WHERE artifact_id = ? AND host_id = ?`, string(id), []byte(h))
	return err
}

// TenantHasArtifact reports whether a template or job of a tenant refers to an artifact.
func TenantHasArtifact(ctx context.Context, tx *store.Tx, tenant string, id template.ArtifactID) (bool, error) {
	var one int
	return tx.Row(ctx, `SELECT 1 FROM definition`+tx.ByIndex("definition_artifact")+` WHERE artifact_id = ? AND tenant = ?
		UNION SELECT 1 FROM job`+tx.ByIndex("job_artifact")+` WHERE artifact_id = ? AND tenant = ?`,
		[]any{string(id), []byte(tenant), string(id), []byte(tenant)}, &one)
}

// NoArtifact is the error for an artifact that is missing or hidden from the caller.
func NoArtifact(id template.ArtifactID) error {
	return fault.New(fault.ArtifactNotFound, "artifact %.128q", id)
}

// PutManifest stores the SHA-256 of an artifact's chunk manifest. An empty value deletes
// the stored one.
func PutManifest(ctx context.Context, tx *store.Tx, id template.ArtifactID, sha256 string) error {
	if _, err := tx.Exec(ctx, `DELETE FROM artifact_manifest WHERE artifact_id = ?`, string(id)); err != nil || sha256 == "" {
		return err
	}
	return tx.Insert(ctx, nil, `INSERT INTO artifact_manifest (artifact_id, sha256) VALUES (?, ?)`, string(id), sha256)
}

// ManifestOf returns the SHA-256 that PutManifest stored, or "".
func ManifestOf(ctx context.Context, tx *store.Tx, id template.ArtifactID) (sha256 string, err error) {
	_, err = tx.Row(ctx, `SELECT sha256 FROM artifact_manifest WHERE artifact_id = ?`, []any{string(id)}, &sha256)
	return sha256, err
}

// PutVersion stores the SHA-256 of the guest program in an artifact.
func PutVersion(ctx context.Context, tx *store.Tx, id template.ArtifactID, guest string) error {
	n, err := tx.Exec(ctx, `UPDATE artifact_version SET guest = ?, noted_us = ? WHERE artifact_id = ?`, []byte(guest), tx.Now.UnixMicro(), string(id))
	if err != nil || n > 0 {
		return err
	}
	return tx.Insert(ctx, nil, `INSERT INTO artifact_version (artifact_id, guest, noted_us) VALUES (?, ?, ?)`, string(id), []byte(guest), tx.Now.UnixMicro())
}

// Versions returns the SHA-256 of each artifact's guest program, where it is known.
func Versions(ctx context.Context, tx *store.Tx, ids []template.ArtifactID) (map[template.ArtifactID]string, error) {
	return byArtifact(ctx, tx, `SELECT artifact_id, guest FROM artifact_version`, "artifact_id", ids)
}
