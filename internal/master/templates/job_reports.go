package templates

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// The template center's share of a job's progress ends where the master's starts.
const (
	progressStored = 60
	progressBuilt  = 65
)

// centerPhases are the phases that the template center may report.
var centerPhases = []template.Phase{template.PhasePulling, template.PhaseRunningSteps, template.PhaseUnpacking, template.PhaseBuildingExt4, template.PhaseStoring}

// serveReport handles a job report from the template center. It ignores unknown fields.
func (svc *Service) serveReport(r *http.Request, rep roleapi.JobReport) (roleapi.TCAnswer, error) {
	return roleapi.TCAnswer{Status: "ok"}, svc.report(r.Context(), template.JobID(r.PathValue("job_id")), rep)
}

func (svc *Service) report(ctx context.Context, id template.JobID, rep roleapi.JobReport) error {
	if err := checkReport(rep); err != nil {
		return err
	}
	defer svc.watchers.Fire(id)
	switch rep.Status {
	case "", client.StatusRunning:
		return svc.reportProgress(ctx, id, rep)
	case client.StatusBuilt:
		if err := svc.reportBuilt(ctx, id, rep); err != nil {
			return err
		}
		if err := svc.Failpoint("master.built.after_commit"); err != nil {
			return err
		}
		svc.startDistribution(ctx, id)
		return nil
	case client.StatusFailed:
		return svc.reportFailed(ctx, id, rep)
	}
	return fault.New(fault.InvalidInput, "status %q of job %s: must be RUNNING, BUILT or FAILED", rep.Status, id)
}

var (
	sha256Pattern = lazyregexp.New(`^[0-9a-f]{64}$`)
	digestPattern = lazyregexp.New(`^sha256:[0-9a-f]{64}$`)
)

func checkReport(r roleapi.JobReport) error {
	switch {
	case r.Progress < 0 || r.Progress > 100:
		return fault.New(fault.InvalidInput, "progress %d is not between 0 and 100", r.Progress)
	case r.PullTotalBytes < 0 || r.PullDoneBytes < 0 || r.PullTotalLayers < 0 || r.PullDoneLayers < 0 || r.PullBytesPerSecond < 0:
		return fault.New(fault.InvalidInput, "pull counters must not be negative")
	case r.SourceImageDigest != "" && !digestPattern.MatchString(r.SourceImageDigest):
		return fault.New(fault.InvalidInput, "source_image_digest %.80q", r.SourceImageDigest)
	case r.SpecFingerprint != "" && !sha256Pattern.MatchString(r.SpecFingerprint):
		return fault.New(fault.InvalidInput, "template_spec_fingerprint %.80q", r.SpecFingerprint)
	case len(r.Log) > maxReportLines:
		return fault.New(fault.InvalidInput, "log has %d lines; the limit is %d", len(r.Log), maxReportLines)
	case len(r.ErrorCode) > 64:
		return fault.New(fault.InvalidInput, "error_code has %d characters", len(r.ErrorCode))
	}
	return nil
}

// fencedJob returns the job of a report, after checking that the builder still holds its lease:
// another one may have restarted the build. A report without a lease is accepted only for a job
// that was never leased.
func fencedJob(ctx context.Context, tx *store.Tx, id template.JobID, rep roleapi.JobReport) (template.Job, error) {
	if rep.Holder != "" || rep.Epoch != 0 {
		if err := tx.Guard(ctx, lease.Fence{Subject: template.BuildSubject(id), Holder: rep.Holder, Epoch: lease.Epoch(rep.Epoch)}); err != nil {
			return template.Job{}, err
		}
	} else if hold, l, err := templatedb.ClaimStateOf(ctx, tx, template.Job{ID: id}); err != nil {
		return template.Job{}, err
	} else if hold != template.Unclaimed {
		return template.Job{}, fault.New(fault.StaleController, "job %s is leased at epoch %d, but the report has no lease", id, l.Epoch)
	}
	return templatedb.GetJob(ctx, tx, id)
}

// checkLateReport handles a report that arrives after the build. It acknowledges one that repeats
// the outcome or precedes it, and rejects one that would change it.
func checkLateReport(j template.Job, reported string) error {
	if j.State.Active() || roleapi.JobStatus[j.State] == reported {
		return nil
	}
	return fault.New(fault.StateConflict, "job %s is %s and cannot become %s", j.ID, roleapi.JobStatus[j.State], reported)
}

func isBuilding(s template.JobState) bool {
	return s == template.JobQueued || s == template.JobBuilding
}

func (svc *Service) reportProgress(ctx context.Context, id template.JobID, rep roleapi.JobReport) error {
	var phase template.Phase
	if rep.Phase != "" {
		var err error
		if phase, err = roleapi.Phases.Parse(rep.Phase); err != nil {
			return err
		}
		if !slices.Contains(centerPhases, phase) {
			return fault.New(fault.InvalidInput, "the template center cannot report phase %q", rep.Phase)
		}
	}
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := fencedJob(ctx, tx, id, rep)
		if err != nil {
			return err
		}
		if !isBuilding(j.State) {
			return checkLateReport(j, client.StatusRunning)
		}
		before := j
		// Reports can arrive out of order; an older one must not change the phase.
		if progress := min(rep.Progress, progressStored); phase != "" && progress >= j.Progress {
			enterPhase(&j, phase, progress, tx)
		}
		if rep.PullTotalBytes > 0 {
			j.Pull = template.Pull{TotalBytes: rep.PullTotalBytes, DoneBytes: rep.PullDoneBytes, TotalLayers: rep.PullTotalLayers, DoneLayers: rep.PullDoneLayers, BytesPerSecond: rep.PullBytesPerSecond}
		}
		recordDigests(&j, rep)
		rep := dropLoggedLines(&j, rep)
		if _, err = templatedb.MoveJob(ctx, tx, j, template.OnJobStarted); err != nil {
			return err
		}
		return logReport(ctx, tx, id, rep, phaseLines(tx, before, j)...)
	})
	if err == nil {
		svc.dropCredentials(id)
	}
	return err
}

func recordDigests(j *template.Job, rep roleapi.JobReport) {
	j.Digest = cmp.Or(rep.SourceImageDigest, j.Digest)
	j.Spec = cmp.Or(rep.SpecFingerprint, j.Spec)
}

// enterPhase moves a job to phase. Progress never decreases.
func enterPhase(j *template.Job, phase template.Phase, progress int, tx *store.Tx) {
	if j.Phase != phase || len(j.PhaseTimes) == 0 {
		if j.PhaseTimes == nil {
			j.PhaseTimes = template.PhaseTimes{}
		}
		j.PhaseTimes[phase] = tx.Now
	}
	j.Phase, j.Progress = phase, min(100, max(j.Progress, progress))
}

// reportFailed fails a job that is still building. A built job belongs to the master, and the
// template center may only have missed the response to its BUILT report.
func (svc *Service) reportFailed(ctx context.Context, id template.JobID, rep roleapi.JobReport) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := fencedJob(ctx, tx, id, rep)
		switch {
		case err != nil:
			return err
		case j.State == template.JobFailed:
			return nil
		case !isBuilding(j.State):
			return fault.New(fault.StateConflict, "job %s is %s and cannot become %s", j.ID, roleapi.JobStatus[j.State], rep.Status)
		}
		j.Error, j.ErrorCode = httpapi.Clip(rep.ErrorMessage), cmp.Or(rep.ErrorCode, fault.BuildFailed.Name)
		rep := dropLoggedLines(&j, rep)
		if _, err = templatedb.MoveJob(ctx, tx, j, template.OnJobFailed); err != nil {
			return err
		}
		if err := svc.releaseCommitSnapshot(ctx, tx, j); err != nil {
			return err
		}
		if _, err := svc.EndBuildSandboxes(ctx, tx, j); err != nil { // the builder may not have learned of one
			return err
		}
		return logReport(ctx, tx, id, rep, fmt.Sprintf("failed in phase %s: %s", j.Phase, j.Error))
	})
	if err == nil {
		svc.dropCredentials(id)
		svc.Outbox.Notify(outbox.TopicSnapshot)
	}
	return err
}

// reportBuilt registers the artifact and advances the job in one transaction. The template center
// holds the artifact's build lock until it gets the response. The call is idempotent.
func (svc *Service) reportBuilt(ctx context.Context, jobID template.JobID, rep roleapi.JobReport) error {
	if err := checkBuilt(rep); err != nil {
		return err
	}
	withoutLog := rep
	withoutLog.Log = nil // stored in the job log
	result, err := json.Marshal(withoutLog)
	if err != nil {
		return err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := fencedJob(ctx, tx, jobID, rep)
		if err != nil {
			return err
		}
		switch {
		case string(j.TemplateID) != rep.TemplateID:
			return fault.New(fault.InvalidInput, "job %s belongs to template %s, but the report names %q", j.ID, j.TemplateID, rep.TemplateID)
		case j.State == template.JobFailed:
			return checkLateReport(j, client.StatusBuilt)
		case !isBuilding(j.State) && string(j.ArtifactID) != rep.ArtifactID:
			return fault.New(fault.StateConflict, "job %s built artifact %s, but the report names %s", j.ID, j.ArtifactID, rep.ArtifactID)
		case !isBuilding(j.State):
			return nil
		}
		before, err := tenantdb.LockStorage(ctx, tx, j.Tenant)
		if err != nil {
			return err
		}
		if err := registerArtifact(ctx, tx, j, rep); err != nil {
			return err
		}
		if err := applyBuildResult(ctx, tx, &j, rep); err != nil {
			return err
		}
		enterPhase(&j, template.PhaseStoring, progressBuilt, tx)
		recordDigests(&j, rep)
		j.ArtifactID, j.Result = template.ArtifactID(rep.ArtifactID), result
		rep := dropLoggedLines(&j, rep)
		if _, err = templatedb.MoveJob(ctx, tx, j, template.OnJobBuilt); err != nil {
			return err
		}
		if err := checkGrowth(ctx, tx, j, before); err != nil {
			return err
		}
		if err := svc.releaseCommitSnapshot(ctx, tx, j); err != nil {
			return err
		}
		return logReport(ctx, tx, jobID, rep, fmt.Sprintf("built: artifact %s, %d bytes, sha256 %s", rep.ArtifactID, rep.Ext4SizeBytes, rep.Ext4SHA256))
	})
	if err == nil {
		svc.dropCredentials(jobID)
		svc.Outbox.Notify(outbox.TopicSnapshot)
	}
	return err
}

// checkGrowth rejects a built job whose artifact does not fit in its tenant's storage quota. An
// artifact that the tenant had before adds nothing, and an existing template can always be rebuilt.
func checkGrowth(ctx context.Context, tx *store.Tx, j template.Job, before tenantdb.Storage) error {
	if before.Limit == 0 {
		return nil
	}
	if _, err := templatedb.GetDefinition(ctx, tx, j.TemplateID); !errors.Is(err, fault.TemplateNotFound) {
		return err
	}
	after, err := tenantdb.StorageOf(ctx, tx, j.Tenant, tenant.ID(j.Tenant))
	return cmp.Or(err, before.Fit(after.Templates-before.Templates))
}

// checkBuilt validates a BUILT report strictly, because it determines what hosts run.
func checkBuilt(r roleapi.JobReport) error {
	switch {
	case !sha256Pattern.MatchString(r.ContentKey) || r.ArtifactID != string(template.ArtifactIDOf(r.ContentKey)):
		return fault.New(fault.InvalidInput, "artifact %.80q does not belong to content key %.80q", r.ArtifactID, r.ContentKey)
	case !sha256Pattern.MatchString(r.Ext4SHA256) || r.Ext4SizeBytes <= 0:
		return fault.New(fault.InvalidInput, "artifact %s: sha256 %.80q, %d bytes", r.ArtifactID, r.Ext4SHA256, r.Ext4SizeBytes)
	case r.ManifestSHA256 != "" && !sha256Pattern.MatchString(r.ManifestSHA256):
		return fault.New(fault.InvalidInput, "artifact %s: manifest_sha256 %.80q", r.ArtifactID, r.ManifestSHA256)
	case r.StorageBackend != "dir" && r.StorageBackend != "s3":
		return fault.New(fault.InvalidInput, "artifact %s: storage_backend %.80q", r.ArtifactID, r.StorageBackend)
	case r.ObjectKey == "" || len(r.ObjectKey) > 1024:
		return fault.New(fault.InvalidInput, "artifact %s: object_key of %d characters", r.ArtifactID, len(r.ObjectKey))
	case r.SourceImageDigest == "" || r.SpecFingerprint == "":
		return fault.New(fault.InvalidInput, "artifact %s: source_image_digest or template_spec_fingerprint is missing", r.ArtifactID)
	}
	return nil
}

// registerArtifact stores the artifact of a report as ready.
func registerArtifact(ctx context.Context, tx *store.Tx, j template.Job, rep roleapi.JobReport) error {
	a, err := templatedb.GetArtifact(ctx, tx, template.ArtifactID(rep.ArtifactID))
	if errors.Is(err, fault.ArtifactNotFound) {
		a, err = templatedb.AddArtifact(ctx, tx, template.Artifact{ID: template.ArtifactID(rep.ArtifactID), ContentKey: rep.ContentKey, ImageRef: j.ImageRef, Digest: rep.SourceImageDigest, Token: id.Secret("", 16)})
		if errors.Is(err, fault.AlreadyExists) {
			return fault.VersionConflict // another build registered the same artifact first: retry
		}
	}
	if err != nil {
		return err
	}
	switch a.State {
	case template.ArtifactReady:
		// Bump the version even if nothing changed, so that a concurrent release conflicts.
		if stored := rep.Reused || a.Backend == rep.StorageBackend && a.Location == rep.ObjectKey; stored && a.SHA256 == rep.Ext4SHA256 && checkServable(a) == nil {
			if c := rep.ImageConfig; c != nil && a.HealthCheck+a.StopSignal == "" && a.Labels == nil { // Releases up to 0.6.0 did not store them.
				a.HealthCheck, a.StopSignal, a.Labels = c.HealthCheck, c.StopSignal, c.Labels
			}
			_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored)
			return err
		}
	case template.ArtifactFailed, template.ArtifactCleanup:
		if a, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactClaimed); err != nil {
			return err
		}
	case template.ArtifactDeleting:
		// Its data is being deleted or already gone, so it must not become ready.
		return fault.New(fault.StateConflict, "artifact %s is being removed", a.ID)
	}
	a.SHA256, a.SizeBytes, a.Backend, a.Location, a.Error = rep.Ext4SHA256, rep.Ext4SizeBytes, rep.StorageBackend, rep.ObjectKey, ""
	if a.Token == "" {
		a.Token = id.Secret("", 16)
	}
	if c := rep.ImageConfig; c != nil {
		a.ImageConfig = template.ImageConfig(*c)
	}
	if _, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored); err != nil {
		return err
	}
	return templatedb.PutManifest(ctx, tx, a.ID, rep.ManifestSHA256)
}
