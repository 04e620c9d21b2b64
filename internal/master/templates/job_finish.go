package templates

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// updateJobIn runs change in a transaction, unless the job has left the given state.
func (svc *Service) updateJobIn(ctx context.Context, id template.JobID, state template.JobState, change func(*store.Tx, template.Job) error) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		job, err := templatedb.GetJob(ctx, tx, id)
		if err != nil || job.State != state {
			return err
		}
		return change(tx, job)
	})
}

// publish writes the template, its alias and the job's result in one transaction, so that a client
// that sees READY can resolve the alias.
func (svc *Service) publish(ctx context.Context, r *distribution) error {
	return svc.updateJobIn(ctx, r.job.ID, template.JobDistributing, func(tx *store.Tx, j template.Job) error {
		d, err := templatedb.GetDefinition(ctx, tx, j.TemplateID)
		switch {
		case errors.Is(err, fault.TemplateNotFound):
			d, err = addDefinition(ctx, tx, &j)
		case err == nil && d.State == template.Deleting:
			err = fault.New(fault.StateConflict, "template %s is being deleted", d.ID)
		}
		if err != nil {
			return err
		}
		old := d.ArtifactID
		d.ArtifactID, d.JobID = j.ArtifactID, j.ID
		if err := finalizeReplicas(ctx, tx, d, r.succeeded); err != nil {
			return err
		}
		if d, err = updateTemplateState(ctx, tx, d); err != nil {
			return err
		}
		enterPhase(&j, template.PhaseRegistering, progressRegistering, tx)
		enterPhase(&j, template.PhaseReady, 100, tx)
		j.Expected, j.Failed = r.expected, len(r.failed)
		j.Ready = j.Expected - j.Failed
		if _, err = templatedb.MoveJob(ctx, tx, j, template.OnJobDone); err != nil {
			return err
		}
		if err = logDone(ctx, tx, j); err != nil || old == d.ArtifactID {
			return err
		}
		return releaseIfUnused(ctx, tx, old)
	})
}

// addDefinition stores a new template with the alias that its create requested. This is the only
// place where a job sets an alias: an existing template keeps its own.
func addDefinition(ctx context.Context, tx *store.Tx, j *template.Job) (template.Definition, error) {
	req, err := spec.DecodeTemplate(j.Request)
	if err != nil {
		return template.Definition{}, err
	}
	d, err := templatedb.AddDefinition(ctx, tx, template.Definition{ID: j.TemplateID, Tenant: j.Tenant, InstanceType: req.InstanceType, ArtifactID: j.ArtifactID, JobID: j.ID, ImageRef: j.ImageRef, Digest: j.Digest, Request: j.Request, OnDemand: spec.OnDemand(req.FromImageRequest)})
	if err == nil {
		err = templatedb.ActivateTags(ctx, tx, d.ID)
	}
	if err != nil || j.Alias == "" {
		return d, err
	}
	named, from, err := templatedb.ClaimAlias(ctx, tx, d, j.Alias, j.AliasRequestedAt())
	switch {
	case errors.Is(err, fault.AliasTaken):
		j.Error = httpapi.Clip(err.Error()) // only a warning: the template works without the alias
		return d, templatedb.MarkSuperseded(ctx, tx, d.Tenant, d.ID)
	case err != nil || from == "":
		return named, err
	}
	previous, err := templatedb.GetDefinition(ctx, tx, from)
	if err != nil {
		return named, err
	}
	if previous.Shared { // a warning
		j.Error = fmt.Sprintf("alias %s moved here from the shared template %s; other tenants cannot use the alias until an operator runs `paddock tpl share %s`", j.Alias, from, d.ID)
	}
	return named, errors.Join(logJob(ctx, tx, j.ID, "alias %s moved here from template %s", j.Alias, from),
		audit.Record(audit.For(ctx, j.Tenant), tx, audit.ActionAliasMove, string(d.ID), "alias", j.Alias, "from", string(from)))
}

// failJob marks an active job as failed and rolls it back.
func (svc *Service) failJob(ctx context.Context, j template.Job, failed int, cause error) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		current, err := templatedb.GetJob(ctx, tx, j.ID)
		if err != nil || !current.State.Active() {
			return err
		}
		current.Error, current.ErrorCode, current.Failed = httpapi.Clip(cause.Error()), fault.Of(cause).Name, failed
		if current, err = templatedb.MoveJob(ctx, tx, current, template.OnJobFailed); err != nil {
			return err
		}
		if err := logJob(ctx, tx, j.ID, "failed: %s", current.Error); err != nil {
			return err
		}
		return rollBack(ctx, tx, current)
	})
	svc.Sweeper.Trigger()
	return err
}

// cleanUpAborted rolls back a job that was canceled or timed out while it was running.
func (svc *Service) cleanUpAborted(ctx context.Context, id template.JobID) error {
	err := svc.updateJobIn(ctx, id, template.JobFailed, func(tx *store.Tx, j template.Job) error {
		return rollBack(ctx, tx, j)
	})
	svc.Sweeper.Trigger()
	return ignore.Error(err, fault.JobNotFound) // the template was deleted, with all its rows
}

// rollBack undoes a failed job. An unpublished template loses its replicas; an existing one keeps
// what it has. The job's artifact is released unless it is in use.
func rollBack(ctx context.Context, tx *store.Tx, j template.Job) error {
	if j.Operation == template.OpMigrate {
		return nil // a migration does not touch hosts
	}
	d, err := templatedb.GetDefinition(ctx, tx, j.TemplateID)
	switch {
	case errors.Is(err, fault.TemplateNotFound):
		err = templatedb.RemoveReplicas(ctx, tx, j.TemplateID)
	case err == nil && d.State != template.Deleting:
		if err = finalizeReplicas(ctx, tx, d, func(host.ID) bool { return false }); err == nil {
			_, err = updateTemplateState(ctx, tx, d)
		}
	}
	if err != nil {
		return err
	}
	// After a recovery, the store may have had the artifact before the job, for users that the database lacks.
	if inst, err := installdb.Get(ctx, tx); err != nil || inst.LacksHistory() {
		return err // left to garbage collection
	}
	return releaseIfUnused(ctx, tx, j.ArtifactID)
}

func (svc *Service) serveCancel(r *http.Request) (client.JobResponse, error) {
	j, err := svc.cancel(r.Context(), template.JobID(r.PathValue("job_id")), httpapi.RequestID(r))
	return svc.jobResponse(r, "", j, err)
}

// cancel cancels a job in any phase and rolls back its rows. The job's worker notices at its next
// report or poll and cleans up the rest. The call is idempotent.
func (svc *Service) cancel(ctx context.Context, id template.JobID, request string) (j template.Job, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if j, err = templatedb.LockJob(ctx, tx, id); err != nil {
			return err
		}
		switch {
		case !auth.PrincipalOf(ctx).Sees(j.Tenant):
			return templatedb.NoJob(id)
		case j.State == template.JobFailed && j.ErrorCode == fault.BuildCancelled.Name:
			return nil
		case !j.State.Active():
			return fault.New(fault.StateConflict, "job %s is %s and cannot be cancelled", j.ID, roleapi.JobStatus[j.State])
		}
		if j, err = cancelJob(ctx, tx, j, fmt.Sprintf("cancelled in phase %s by a user, request %s", j.Phase, request)); err != nil {
			return err
		}
		if err := rollBack(ctx, tx, j); err != nil {
			return err
		}
		if _, err := svc.EndBuildSandboxes(ctx, tx, j); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, j.Tenant), tx, audit.ActionJobCancel, string(j.TemplateID), "job", string(j.ID), "phase", string(j.Phase))
	})
	if err != nil {
		return j, err
	}
	svc.dropCredentials(id)
	svc.watchers.Fire(id)
	svc.Sweeper.Trigger()
	return j, nil
}

// cancelJob marks a job as canceled. The worker that runs it notices shortly.
func cancelJob(ctx context.Context, tx *store.Tx, j template.Job, reason string) (template.Job, error) {
	j.Error, j.ErrorCode = fault.New(fault.BuildCancelled, "job %s: %s", j.ID, reason).Error(), fault.BuildCancelled.Name
	j, err := templatedb.MoveJob(ctx, tx, j, template.OnJobCancelled)
	if err != nil {
		return j, err
	}
	return j, logJob(ctx, tx, j.ID, "%s", j.Error)
}
