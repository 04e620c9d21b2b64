package templates

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

func (svc *Service) serveCancel(w http.ResponseWriter, r *http.Request) {
	j, err := svc.cancel(r.Context(), template.JobID(r.PathValue("job_id")), httpapi.RequestID(r))
	svc.respondJob(w, r, httpapi.RequestID(r), j, err)
}

// cancel cancels a job in any phase and rolls back its rows. The job's worker notices at its next
// report or poll and cleans up the rest. The call is idempotent.
func (svc *Service) cancel(ctx context.Context, id template.JobID, request string) (j template.Job, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if j, err = templatedb.LockJob(ctx, tx, id); err != nil {
			return err
		}
		switch {
		case j.State == template.JobFailed && j.ErrorCode == fault.BuildCancelled.Name:
			return nil
		case !j.State.Active():
			return fault.New(fault.StateConflict, "job %s is %s and cannot be cancelled", j.ID, cubeapi.JobStatus[j.State])
		}
		if j, err = cancelJob(ctx, tx, j, fmt.Sprintf("cancelled in phase %s by a user, request %s", j.Phase, request)); err != nil {
			return err
		}
		if err := rollBack(ctx, tx, j); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionJobCancel, string(j.TemplateID), "job", string(j.ID), "phase", string(j.Phase))
	})
	if err != nil {
		return j, err
	}
	svc.dropCredentials(id)
	svc.Sweeper.Trigger()
	return j, nil
}

// cancelPollInterval is how often a job's worker checks for cancellation.
const cancelPollInterval = time.Second

// whileActive returns a context that is canceled when the job ends, and a function that stops
// watching the job.
func (svc *Service) whileActive(ctx context.Context, id template.JobID) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	stop := background.Every(ctx, min(cancelPollInterval, svc.Timings.JobHeartbeat), func(ctx context.Context) {
		j, err := svc.DB.Job(ctx, id)
		if errors.Is(err, fault.JobNotFound) || err == nil && !j.State.Active() {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}

// lateReplica handles a replica event for a job that has ended. It rejects further replication, and
// records an artifact that the host already has so that it is cleaned up.
func lateReplica(ctx context.Context, tx *store.Tx, j template.Job, h host.ID, on template.ReplicaEvent) error {
	switch on {
	case template.OnReplicaRetried:
		return fault.New(fault.StateConflict, "the job or repair of template %s has ended", j.TemplateID)
	case template.OnReplicaHeld:
		return recordPlacement(ctx, tx, j.ArtifactID, h)
	}
	return nil
}

// recordPlacement records that a host has an artifact. If either has no row, the copy is an orphan
// and reconciliation removes it.
func recordPlacement(ctx context.Context, tx *store.Tx, id template.ArtifactID, h host.ID) error {
	known, err := sandboxdb.HoldHost(ctx, tx, h)
	if err != nil || !known {
		return err
	}
	if _, err := templatedb.GetArtifact(ctx, tx, id); err != nil {
		return err
	}
	return templatedb.PutPlacement(ctx, tx, id, h)
}

func jobEnded(ctx context.Context, tx *store.Tx, j template.Job) (bool, error) {
	now, err := templatedb.GetJob(ctx, tx, j.ID)
	if errors.Is(err, fault.JobNotFound) {
		return true, nil
	}
	return err == nil && !now.State.Active(), err
}
