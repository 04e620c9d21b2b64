package templates

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// updateReplica applies an event to a host's replica for job j. A ready replica of the template's
// current artifact stays ready until the host itself shows otherwise: a failed job must not reduce
// availability.
func (dist *Distributor) updateReplica(ctx context.Context, j template.Job, h host.ID, on template.ReplicaEvent, cause error) error {
	return dist.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if ok, err := checkWanted(ctx, tx, j, h, on); !ok {
			return err
		}
		if on == template.OnReplicaVerified {
			if err := templatedb.PutPlacement(ctx, tx, j.ArtifactID, h); err != nil {
				return err
			}
		}
		p, found, err := templatedb.GetReplica(ctx, tx, j.TemplateID, h)
		if err == nil && !found {
			p, err = templatedb.AddReplica(ctx, tx, template.Replica{TemplateID: j.TemplateID, HostID: h, ArtifactID: j.ArtifactID, JobID: j.ID})
		}
		if err != nil {
			return err
		}
		if p.State == template.ReplicaReady {
			switch {
			case on == template.OnReplicaRetried: // a resumed job or a redo
				return nil
			case p.ArtifactID != j.ArtifactID: // until the job is published
				return nil
			case on == template.OnReplicaFailed && !errors.Is(cause, fault.ProbeFailed):
				f, err := sandboxdb.GetHost(ctx, tx, h)
				if err != nil || slices.Contains(f.Artifacts, string(p.ArtifactID)) || !f.HeartbeatAt.After(p.ChangedAt) {
					return err
				}
			}
		}
		p.ArtifactID, p.JobID = j.ArtifactID, j.ID
		switch {
		case errors.Is(cause, fault.ProbeFailed):
			p.Phase = template.PhaseSnapshotting
		case on == template.OnReplicaRetried || p.Phase == "":
			p.Phase = template.PhaseDistributing
		}
		switch {
		case cause != nil:
			p.Error = httpapi.Clip(cause.Error())
		case on == template.OnReplicaVerified:
			p.Error = "" // otherwise keep the last error visible during a retry
		}
		prev := p
		if p, err = templatedb.MoveReplica(ctx, tx, p, on); err != nil {
			return err
		}
		switch {
		case on == template.OnReplicaFailed:
			return logJob(ctx, tx, j.ID, "host %s failed after %s: %s", h, formatDuration(tx.Now.Sub(prev.ChangedAt)), p.Error)
		case on == template.OnReplicaVerified && prev.State == template.ReplicaReady:
			return logJob(ctx, tx, j.ID, "host %s is still ready", h)
		case on == template.OnReplicaVerified:
			return logJob(ctx, tx, j.ID, "host %s is ready after %s", h, formatDuration(tx.Now.Sub(prev.ChangedAt)))
		}
		return nil
	})
}

// checkWanted reports whether the job or repair j is still active. If it is not, it
// applies lateReplica to the event. It rejects a host that has been deregistered: if
// that returns, its artifacts are removed as orphans.
func checkWanted(ctx context.Context, tx *store.Tx, j template.Job, h host.ID, on template.ReplicaEvent) (bool, error) {
	hasEnded := jobEnded
	if isRepair(j) {
		hasEnded = repairObsolete
	}
	if ended, err := hasEnded(ctx, tx, j); err != nil || ended {
		return false, errors.Join(err, lateReplica(ctx, tx, j, h, on))
	}
	known, err := sandboxdb.LockHost(ctx, tx, h)
	if err == nil && !known {
		err = fault.New(fault.HostUnknown, "host %s was removed", h)
	}
	return err == nil, err
}

// isRepair reports whether j stands for a repair, which has no job of its own and
// carries the ID of the template's last one.
func isRepair(j template.Job) bool { return j.State == "" }

func jobEnded(ctx context.Context, tx *store.Tx, j template.Job) (bool, error) {
	current, err := templatedb.GetJob(ctx, tx, j.ID)
	if errors.Is(err, fault.JobNotFound) {
		return true, nil
	}
	return err == nil && !current.State.Active(), err
}

// repairObsolete reports whether the template under repair was deleted or has a different artifact
// now.
func repairObsolete(ctx context.Context, tx *store.Tx, j template.Job) (bool, error) {
	d, err := templatedb.GetDefinition(ctx, tx, j.TemplateID)
	if errors.Is(err, fault.TemplateNotFound) {
		return true, nil
	}
	return err == nil && (!slices.Contains(repairable, d.State) || d.ArtifactID != j.ArtifactID), err
}

// lateReplica handles a replica event for a job that has ended. It rejects further replication, and
// records an artifact that the host already has so that it is cleaned up.
func lateReplica(ctx context.Context, tx *store.Tx, j template.Job, h host.ID, on template.ReplicaEvent) error {
	switch on {
	case template.OnReplicaRetried:
		return fault.New(fault.StateConflict, "the job or repair of template %s has ended", j.TemplateID)
	case template.OnReplicaVerified:
		return recordPlacement(ctx, tx, j.ArtifactID, h)
	}
	return nil
}

// recordPlacement records that a host has an artifact. If either has no row, the copy is an orphan
// and reconciliation removes it.
func recordPlacement(ctx context.Context, tx *store.Tx, id template.ArtifactID, h host.ID) error {
	known, err := sandboxdb.LockHost(ctx, tx, h)
	if err != nil || !known {
		return err
	}
	if _, err := templatedb.GetArtifact(ctx, tx, id); err != nil {
		return err
	}
	return templatedb.PutPlacement(ctx, tx, id, h)
}

// finalizeReplicas marks the replicas on hosts that succeeded as ready. It fails those that an
// earlier attempt left pending, since nothing will complete them, and those that hold an artifact
// other than the template's.
func finalizeReplicas(ctx context.Context, tx *store.Tx, d template.Definition, succeeded func(host.ID) bool) error {
	list, err := templatedb.ListReplicas(ctx, tx, d.ID)
	if err != nil {
		return err
	}
	for _, p := range list {
		on := template.OnReplicaFailed
		switch {
		case succeeded(p.HostID) && (p.State != template.ReplicaReady || p.ArtifactID != d.ArtifactID):
			on, p.ArtifactID, p.JobID, p.Error = template.OnReplicaVerified, d.ArtifactID, d.JobID, ""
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

// updateTemplateState derives a template's state from its replicas and stores it. An on-demand template
// is ready without any, and keeps none after its job.
func updateTemplateState(ctx context.Context, tx *store.Tx, d template.Definition) (template.Definition, error) {
	if d.OnDemand {
		if err := templatedb.RemoveReplicas(ctx, tx, d.ID); err != nil {
			return d, err
		}
		d.Error = ""
		return templatedb.MoveDefinition(ctx, tx, d, template.OnAllReady)
	}
	list, err := templatedb.ListReplicas(ctx, tx, d.ID)
	if err != nil {
		return d, err
	}
	on, errs := readiness(list)
	d.Error = ""
	if len(errs) > 0 {
		d.Error = httpapi.Clip(errors.Join(errs...).Error())
	}
	return templatedb.MoveDefinition(ctx, tx, d, on)
}

// readiness returns the template event that the replicas imply, and an error for each replica that
// is not ready.
func readiness(list []template.Replica) (on template.Event, errs []error) {
	for _, p := range list {
		if p.State != template.ReplicaReady {
			errs = append(errs, fmt.Errorf("host %s: %s", p.HostID, p.Error))
		}
	}
	switch len(errs) {
	case len(list):
		return template.OnNoneReady, errs
	case 0:
		return template.OnAllReady, errs
	}
	return template.OnSomeReady, errs
}
