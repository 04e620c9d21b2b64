package templates

import (
	"context"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// publish writes the template, its alias and the job's result in one transaction, so that a client
// that sees READY can resolve the alias.
func (svc *Service) publish(ctx context.Context, r *distribution) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, r.job.ID)
		if err != nil || j.State != template.JobDistributing {
			return err
		}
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
	d, err := templatedb.AddDefinition(ctx, tx, template.Definition{ID: j.TemplateID, InstanceType: req.InstanceType, ArtifactID: j.ArtifactID, JobID: j.ID, ImageRef: j.ImageRef, Digest: j.Digest, Request: j.Request})
	if err != nil || j.Alias == "" {
		return d, err
	}
	named, from, err := templatedb.ClaimAlias(ctx, tx, d, j.Alias, j.AliasAsked())
	switch {
	case errors.Is(err, fault.AliasTaken):
		j.Error = httpapi.Clip(err.Error()) // only a warning: the template works without the alias
		return d, nil
	case err != nil || from == "":
		return named, err
	}
	return named, errors.Join(logJob(ctx, tx, j.ID, "alias %s moved here from template %s", j.Alias, from),
		audit.Record(ctx, tx, audit.ActionAliasMove, string(d.ID), "alias", j.Alias, "from", string(from)))
}

// finalizeReplicas marks the replicas on hosts that succeeded as ready. It fails those that an
// earlier attempt left pending, since nothing will complete them, and those that hold an artifact
// other than the template's.
func finalizeReplicas(ctx context.Context, tx *store.Tx, d template.Definition, took func(host.ID) bool) error {
	list, err := templatedb.ListReplicas(ctx, tx, d.ID)
	if err != nil {
		return err
	}
	for _, p := range list {
		on := template.OnReplicaFailed
		switch {
		case took(p.HostID) && (p.State != template.ReplicaReady || p.ArtifactID != d.ArtifactID):
			on, p.ArtifactID, p.JobID, p.Error = template.OnReplicaHeld, d.ArtifactID, d.JobID, ""
			if p.State == template.ReplicaFailed { // marked as failed concurrently
				if p, err = templatedb.MoveReplica(ctx, tx, p, template.OnReplicaRetried); err != nil {
					return err
				}
			}
		case p.State == template.ReplicaPending:
			p.Error = "distribution ended before the host received the template"
		case p.State == template.ReplicaReady && p.ArtifactID != d.ArtifactID:
			p.Error = fmt.Sprintf("the host has artifact %s, but the template now uses %s", p.ArtifactID, d.ArtifactID)
		default:
			continue
		}
		if _, err := templatedb.MoveReplica(ctx, tx, p, on); err != nil {
			return err
		}
	}
	return nil
}

// updateTemplateState derives a template's state from its replicas and stores it.
func updateTemplateState(ctx context.Context, tx *store.Tx, d template.Definition) (template.Definition, error) {
	list, err := templatedb.ListReplicas(ctx, tx, d.ID)
	if err != nil {
		return d, err
	}
	on, lacks := readiness(list)
	d.Error = ""
	if len(lacks) > 0 {
		d.Error = httpapi.Clip(errors.Join(lacks...).Error())
	}
	return templatedb.MoveDefinition(ctx, tx, d, on)
}

// readiness returns the template event that the replicas imply, and an error for each replica that
// is not ready.
func readiness(list []template.Replica) (on template.Event, lacks []error) {
	for _, p := range list {
		if p.State != template.ReplicaReady {
			lacks = append(lacks, fmt.Errorf("host %s: %s", p.HostID, p.Error))
		}
	}
	switch len(lacks) {
	case len(list):
		return template.OnNoneReady, lacks
	case 0:
		return template.OnAllReady, lacks
	}
	return template.OnSomeReady, lacks
}

// failJob marks an active job as failed and rolls it back.
func (svc *Service) failJob(ctx context.Context, j template.Job, failed int, why error) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := templatedb.GetJob(ctx, tx, j.ID)
		if err != nil || !now.State.Active() {
			return err
		}
		now.Error, now.ErrorCode, now.Failed = httpapi.Clip(why.Error()), fault.Of(why).Name, failed
		if now, err = templatedb.MoveJob(ctx, tx, now, template.OnJobFailed); err != nil {
			return err
		}
		if err := logJob(ctx, tx, j.ID, "failed: %s", now.Error); err != nil {
			return err
		}
		return rollBack(ctx, tx, now)
	})
	svc.Sweeper.Trigger()
	return err
}

// cleanUpAborted rolls back a job that was canceled or timed out while it was running.
func (svc *Service) cleanUpAborted(ctx context.Context, id template.JobID) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, id)
		if err != nil || j.State != template.JobFailed {
			return err
		}
		return rollBack(ctx, tx, j)
	})
	svc.Sweeper.Trigger()
	if errors.Is(err, fault.JobNotFound) {
		return nil // the template was deleted, with all its rows
	}
	return err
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
	return releaseIfUnused(ctx, tx, j.ArtifactID)
}
