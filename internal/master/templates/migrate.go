package templates

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// maxConcurrentMigrations is a separate per-process limit, because migrations are slow and must
	// not delay distributions.
	maxConcurrentMigrations = 2
	progressMigrating       = 20
	progressMigrated        = 80
)

func (svc *Service) serveMigrate(r *http.Request, req client.MigrateRequest) (resp client.MigrateResponse, err error) {
	req.RequestID = httpapi.ResponseID(r, req.RequestID)
	switch {
	case req.TemplateID == "":
		return resp, fault.New(fault.InvalidInput, "template_id is required")
	case len(req.RequestID) > spec.MaxRequestIDLength:
		return resp, fault.New(fault.InvalidInput, "requestID has %d characters; the limit is %d", len(req.RequestID), spec.MaxRequestIDLength)
	case req.DryRun:
		plan, err := svc.planMigrate(r.Context(), req)
		return client.MigrateResponse{Envelope: roleapi.OK(req.RequestID), Plan: plan}, err
	}
	j, err := svc.submitMigrate(r.Context(), req)
	return client.MigrateResponse{Envelope: roleapi.OK(req.RequestID), Job: jobView(j)}, err
}

// serveMigrateJob is serveJob restricted to migrations.
func (svc *Service) serveMigrateJob(r *http.Request) (resp client.JobResponse, err error) {
	id := r.URL.Query().Get("job_id")
	if id == "" {
		return resp, fault.New(fault.InvalidInput, "job_id is required")
	}
	j, err := svc.readVisibleJob(r.Context(), id)
	if err != nil {
		return resp, err
	}
	if j.Operation != template.OpMigrate {
		return resp, fault.New(fault.JobNotFound, "job %s is not a migration; its operation is %s", j.ID, roleapi.Operations.WireName(j.Operation))
	}
	return svc.serveJob(r)
}

// loadMigratable returns a template and its artifact, if they can be migrated.
func loadMigratable(ctx context.Context, tx *store.Tx, name string) (d template.Definition, a template.Artifact, err error) {
	if d, err = templateToChange(ctx, tx, name); err != nil {
		return d, a, err
	}
	switch {
	case d.State == template.Deleting:
		return d, a, fault.New(fault.TemplateNotFound, "template %s is being deleted", d.ID)
	case !d.State.Usable():
		return d, a, fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
	}
	a, err = templatedb.GetArtifact(ctx, tx, d.ArtifactID)
	if errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State == template.ArtifactFailed {
		err = fault.New(fault.ArtifactLost, "template %s: artifact %s: %s", d.ID, d.ArtifactID, a.Error)
	} else if err == nil {
		err = checkServable(a)
	}
	return d, a, err
}

// submitMigrate stores a migration job. While it is active, further requests for the template
// return the same job, on any master.
func (svc *Service) submitMigrate(ctx context.Context, req client.MigrateRequest) (template.Job, error) {
	fresh := template.JobID(id.New(template.JobPrefix))
	var j template.Job
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		old, found, err := templatedb.JobByRequest(ctx, tx, callerTenant(ctx), req.RequestID, template.OpMigrate)
		if err != nil {
			return err
		}
		if found {
			if j = old; old.Plan.RequestedTemplate != req.TemplateID {
				return fault.New(fault.SubmissionConflict, "request ID %s was already used for job %s", old.RequestID, old.ID)
			}
			return nil
		}
		d, a, err := loadMigratable(ctx, tx, req.TemplateID)
		if err != nil {
			return err
		}
		latest, found, err := templatedb.LatestJob(ctx, tx, d.ID)
		switch {
		case err != nil:
			return err
		case found && latest.State.Active() && latest.Operation == template.OpMigrate:
			j = latest
			return nil
		case found && latest.State.Active():
			return fault.New(fault.AttemptInProgress, "template %s: job %s is %s", d.ID, latest.ID, roleapi.JobStatus[latest.State])
		}
		if _, err := templatedb.TouchDefinition(ctx, tx, d); err != nil {
			return err
		}
		j, err = insertJob(ctx, tx, template.Job{
			ID: fresh, TemplateID: d.ID, Tenant: d.Tenant, Requester: callerTenant(ctx), RequestID: req.RequestID, Operation: template.OpMigrate, AttemptNo: latest.AttemptNo + 1, RetryOf: latest.ID, Plan: template.Plan{RequestedTemplate: req.TemplateID},
			Phase: template.PhaseMigrating, Request: d.Request, ImageRef: d.ImageRef, Digest: d.Digest, ArtifactID: a.ID, Spec: latest.Spec, PhaseTimes: template.PhaseTimes{},
		})
		if err != nil {
			return err
		}
		enterPhase(&j, template.PhaseMigrating, progressMigrating, tx)
		if j, err = templatedb.MoveJob(ctx, tx, j, template.OnJobMoving); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, d.Tenant), tx, audit.ActionTemplateMigrate, string(d.ID), "job", string(j.ID), "artifact", string(a.ID))
	})
	if err != nil || j.ID != fresh {
		return j, err
	}
	if err := svc.Failpoint("master.migrate.after_commit"); err != nil {
		return j, err
	}
	svc.startJob(ctx, j.ID, svc.migrateSlots)
	return j, nil
}

// runMigration runs a migration job under the artifact's lock. It can be restarted after any step.
func (svc *Service) runMigration(ctx context.Context, id template.JobID) error {
	var j template.Job
	var a template.Artifact
	var lastAttempt bool
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if j, err = templatedb.GetJob(ctx, tx, id); err == nil && j.State == template.JobMigrating {
			// Measure from creation, because each attempt updates the heartbeat.
			lastAttempt = tx.Now.Sub(j.CreatedAt) > svc.Timings.MigrateRetryWindow
			a, err = templatedb.GetArtifact(ctx, tx, j.ArtifactID)
		}
		return err
	})
	if errors.Is(err, fault.ArtifactNotFound) {
		return svc.failJob(ctx, j, 0, fault.New(fault.ArtifactLost, "artifact %s", j.ArtifactID))
	}
	if err != nil || j.State != template.JobMigrating {
		return err
	}
	if err := svc.restoreBackup(a); err != nil {
		return err
	}
	jobCtx, stop := svc.heartbeat(ctx, id)
	moved, err := svc.moveToStore(jobCtx, a)
	aborted := jobCtx.Err() != nil
	stop()
	switch {
	case errors.Is(err, errFailpoint) || ctx.Err() != nil:
		return errors.Join(err, ctx.Err())
	case aborted:
		return svc.cleanUpAborted(ctx, id) // aborted before anything changed
	case err != nil && fault.Of(err).Class.Retry && !lastAttempt:
		return err // a sweep retries
	case err != nil:
		return svc.failJob(ctx, j, 0, err)
	}
	if err := svc.recordLocation(ctx, id, moved); err != nil {
		if errors.Is(err, fault.StateConflict) {
			return svc.failJob(ctx, j, 0, err)
		}
		return err
	}
	if err := svc.Failpoint("master.migrate.after_row"); err != nil {
		return err
	}
	return svc.finishMigration(ctx, id, svc.removeOldCopies(ctx, a, moved))
}

// errFailpoint marks an error injected by a failpoint.
var errFailpoint = errors.New("interrupted by a failpoint")

// moveToStore gets an artifact into the template center's store, from the center's legacy directory
// or else from this master's disk.
func (svc *Service) moveToStore(ctx context.Context, a template.Artifact) (roleapi.TCArtifactAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, svc.Timings.MigrateAttemptTimeout)
	defer cancel()
	if err := checkServable(a); err != nil {
		return roleapi.TCArtifactAnswer{}, fault.Wrap(fault.ArtifactLost, err, "artifact %s", a.ID)
	}
	s, err := svc.Center.MoveArtifact(ctx, string(a.ID))
	if errors.Is(err, fault.ArtifactNotFound) || errors.Is(err, fault.BytesElsewhere) && svc.Verifier.hasLocalCopy(ctx, a) {
		s, err = svc.upload(ctx, a)
	}
	switch {
	case err != nil:
		return s, err
	case s.SizeBytes != a.SizeBytes:
		return s, fault.New(fault.ArtifactLost, "the template center has %d bytes of artifact %s, expected %d", s.SizeBytes, a.ID, a.SizeBytes)
	}
	if err := svc.Failpoint("master.migrate.after_move"); err != nil {
		return s, errors.Join(errFailpoint, err)
	}
	return s, nil
}

// upload sends this master's local copy to the template center, which verifies its size and hash.
func (svc *Service) upload(ctx context.Context, a template.Artifact) (s roleapi.TCArtifactAnswer, err error) {
	if !svc.Verifier.hasLocalCopy(ctx, a) {
		return s, fault.New(fault.ArtifactLost, "artifact %s is not in the store, the template center's legacy directory, or %s on this master", a.ID, svc.LocalArtifactDir)
	}
	dir := svc.Verifier.localDir()
	data, _, err := dir.Open(ctx, artifactKey(a.ID))
	if err != nil {
		return s, err
	}
	defer data.Close()
	var receipt io.Reader
	if r, _, err := dir.Open(ctx, receiptKey(a.ID)); err == nil {
		defer r.Close()
		receipt = r
	} else if !errors.Is(err, fault.ArtifactNotFound) {
		return s, err
	}
	return svc.Center.UploadArtifact(ctx, string(a.ID), data, receipt)
}

// recordLocation stores the artifact's new location, unless it changed during the migration.
func (svc *Service) recordLocation(ctx context.Context, id template.JobID, moved roleapi.TCArtifactAnswer) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, id)
		if err != nil {
			return err
		}
		if j.State != template.JobMigrating {
			return fault.New(fault.StateConflict, "job %s is %s", j.ID, j.State)
		}
		a, err := templatedb.GetArtifact(ctx, tx, j.ArtifactID)
		switch {
		case errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State != template.ArtifactReady:
			return fault.New(fault.StateConflict, "artifact %s is no longer ready", j.ArtifactID)
		case err != nil:
			return err
		case a.SizeBytes != moved.SizeBytes || moved.SHA256 != "" && a.SHA256 != moved.SHA256:
			return fault.New(fault.StateConflict, "artifact %s was rebuilt during the migration", a.ID)
		}
		if a.Backend != moved.Backend || a.Location != moved.ObjectKey {
			a.Backend, a.Location = moved.Backend, moved.ObjectKey
			if _, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored); err != nil {
				return err
			}
		}
		enterPhase(&j, template.PhaseMigrating, progressMigrated, tx)
		_, err = templatedb.TouchJob(ctx, tx, j)
		return err
	})
}

// removeOldCopies removes a migrated artifact from its old locations. A failure is only a warning.
func (svc *Service) removeOldCopies(ctx context.Context, a template.Artifact, moved roleapi.TCArtifactAnswer) (warning error) {
	ctx, cancel := context.WithTimeout(ctx, svc.Timings.MigrateAttemptTimeout)
	defer cancel()
	if _, err := svc.Center.MoveArtifact(ctx, string(a.ID)); err != nil {
		return fmt.Errorf("a copy of the artifact may remain at the template center: %w", err)
	}
	if err := svc.removeLocalCopy(ctx, a, moved); err != nil {
		return fmt.Errorf("a copy of the artifact remains on this master: %w", err)
	}
	return nil
}

// removeLocalCopy removes this master's copy, unless the template center serves that very file. To
// find out, it renames the file and checks that the center still has the artifact.
func (svc *Service) removeLocalCopy(ctx context.Context, a template.Artifact, moved roleapi.TCArtifactAnswer) error {
	if !svc.Verifier.hasLocalCopy(ctx, a) {
		return nil
	}
	dir := svc.Verifier.localDir()
	if _, foreign, err := installation.Peek(ctx, svc.DB.Store, dir); err != nil || foreign {
		return err
	}
	if err := svc.DB.View(ctx, func(tx *store.Tx) error { return installdb.CheckDelete(ctx, tx, "") }); err != nil {
		return err
	}
	file := dir.Location(artifactKey(a.ID))
	if _, err := os.Lstat(file); errors.Is(err, os.ErrNotExist) {
		return svc.removeLocalChunks(ctx, dir, a)
	}
	if moved.Path != "" {
		own, err := os.Stat(file)
		if err != nil {
			return err
		}
		if theirs, err := os.Stat(moved.Path); err == nil && os.SameFile(own, theirs) {
			return nil
		}
	}
	backup := svc.backupPath(a)
	if err := os.Rename(file, backup); err != nil {
		return err
	}
	if err := svc.Failpoint("master.migrate.aside"); err != nil {
		return err
	}
	s, err := svc.Center.StatArtifact(ctx, string(a.ID), false)
	if err == nil && (s.Legacy || s.SizeBytes != a.SizeBytes) {
		err = fault.New(fault.ArtifactNotFound, "the template center has no separate copy")
	}
	if err != nil {
		return errors.Join(err, os.Rename(backup, file))
	}
	svc.Log.InfoContext(ctx, "removed the local copy of a migrated artifact", slog.String("artifact_id", string(a.ID)), slog.String("path", file))
	return errors.Join(os.Remove(backup), dir.Remove(ctx, receiptKey(a.ID)))
}

// removeLocalChunks removes a copy that is stored as chunks, unless dir is the template center's store. It
// compares identities, because hiding the manifest would let the center collect the chunks.
func (svc *Service) removeLocalChunks(ctx context.Context, dir *artifact.Store, a template.Artifact) error {
	own, err := dir.Identity(ctx)
	if err != nil {
		return err
	}
	theirs, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (string, error) { return templatedb.StoreOf(ctx, tx, a.ID) })
	if err != nil || theirs == "" || theirs == own {
		return err
	}
	if err := errors.Join(dir.Remove(ctx, artifactKey(a.ID)), dir.Remove(ctx, receiptKey(a.ID))); err != nil {
		return err
	}
	_, err = dir.Collect(ctx)
	return err
}

// backupPath is the temporary name that removeLocalCopy gives the local copy.
func (svc *Service) backupPath(a template.Artifact) string {
	return svc.Verifier.localDir().Location(artifactKey(a.ID)) + ".moved"
}

// restoreBackup restores a copy that an interrupted removeLocalCopy renamed. It may be the only
// one.
func (svc *Service) restoreBackup(a template.Artifact) error {
	dir := svc.Verifier.localDir()
	if dir == nil {
		return nil
	}
	file := dir.Location(artifactKey(a.ID))
	if _, err := os.Lstat(file); err == nil {
		return ignore.NotExist(os.Remove(svc.backupPath(a)))
	}
	return ignore.NotExist(os.Rename(svc.backupPath(a), file))
}

// finishMigration completes the job, with a warning if manual cleanup is needed.
func (svc *Service) finishMigration(ctx context.Context, id template.JobID, warning error) error {
	return svc.updateJobIn(ctx, id, template.JobMigrating, func(tx *store.Tx, j template.Job) error {
		if warning != nil {
			j.Error = httpapi.Clip(warning.Error())
		}
		enterPhase(&j, template.PhaseReady, 100, tx)
		_, err := templatedb.MoveJob(ctx, tx, j, template.OnJobDone)
		return err
	})
}

// planMigrate is the dry run of a migration.
func (svc *Service) planMigrate(ctx context.Context, req client.MigrateRequest) (*client.MigratePlan, error) {
	var d template.Definition
	var a template.Artifact
	var shared []string
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if d, a, err = loadMigratable(ctx, tx, req.TemplateID); err != nil {
			return err
		}
		shared, err = templatesSharing(ctx, tx, d)
		return err
	})
	if err != nil {
		return nil, err
	}
	p := &client.MigratePlan{TemplateID: string(d.ID), ArtifactID: string(a.ID), Templates: shared, From: "master", To: "templatecenter", Moves: true, BytesToMove: a.SizeBytes}
	ctx, cancel := context.WithTimeout(ctx, centerCallTimeout)
	defer cancel()
	s, err := svc.Center.StatArtifact(ctx, string(a.ID), false)
	switch {
	case (errors.Is(err, fault.ArtifactNotFound) || errors.Is(err, fault.BytesElsewhere)) && svc.Verifier.hasLocalCopy(ctx, a):
		return p, nil
	case errors.Is(err, fault.ArtifactNotFound):
		return nil, fault.New(fault.ArtifactLost, "artifact %s", a.ID)
	case err != nil:
		return nil, err
	case s.Legacy:
		p.From, p.To = "dir", s.Backend
		return p, nil
	}
	p.From, p.To, p.Moves, p.BytesToMove = s.Backend, s.Backend, false, 0
	return p, nil
}
