package templates

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

const centerCallTimeout = 30 * time.Second

// dispatch notifies the template center of a public job, which it would also find in the queue. The
// outbox retries while it is unavailable. The job fails only if the retries run out or it is
// rejected, and no template center is up.
func (svc *Service) dispatch(ctx context.Context, msg store.Message) error {
	err := svc.sendToCenter(ctx, template.JobID(msg.Key))
	if err == nil || fault.Of(err).Class.Retry && msg.Attempts < svc.Timings.DispatchAttempts {
		return err
	}
	if up, late := svc.centersUp(ctx); up || late != nil {
		return late // a template center will take it from the queue
	}
	return svc.failQueued(ctx, template.JobID(msg.Key), err)
}

func (svc *Service) centersUp(ctx context.Context) (up bool, err error) {
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		up, err = templatedb.CentersUp(ctx, tx)
		return err
	})
	return up, err
}

// dispatchPrivate dispatches, with backoff, a job whose credentials only this process has.
func (svc *Service) dispatchPrivate(ctx context.Context, id template.JobID) {
	pause := 100 * time.Millisecond
	for began := time.Now(); ; pause = min(2*pause, 5*time.Second) {
		err := svc.sendToCenter(ctx, id)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !fault.Of(err).Class.Retry || time.Since(began) > svc.Timings.PrivateDispatchTimeout {
			if err := svc.failQueued(ctx, id, err); err != nil && ctx.Err() == nil {
				svc.Log.ErrorContext(ctx, "failed to mark the job as failed; a sweep will retry", slog.String("job_id", string(id)), slog.String("error", err.Error()))
			}
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// sendToCenter sends a queued job to the template center, which accepts duplicates, and updates the
// job's heartbeat. It ignores a job that has left the queue.
func (svc *Service) sendToCenter(ctx context.Context, id template.JobID) error {
	j, err := svc.DB.Job(ctx, id)
	if errors.Is(err, fault.JobNotFound) || err == nil && j.State != template.JobQueued {
		svc.dropCredentials(id)
		return nil
	}
	if err != nil {
		return err
	}
	k, err := spec.DecodeTemplate(j.Request)
	if err != nil {
		return err
	}
	creds, ok := svc.credentialsFor(id)
	if k.Private && !ok {
		return fault.New(fault.CredentialsLost, "job %s", id)
	}
	b := cubeapi.TCBuildRequest{JobID: string(j.ID), TemplateID: string(j.TemplateID), Request: k.FromImageRequest, Trace: telemetry.Carrier(ctx)}
	b.Request.RegistryUsername, b.Request.RegistryPassword, b.EnvdData = creds.username, creds.password, []byte(creds.envd)
	bounded, cancel := context.WithTimeout(ctx, centerCallTimeout)
	defer cancel()
	err = svc.Center.Build(bounded, b)
	if err != nil && !errors.Is(err, fault.StateConflict) && !errors.Is(err, fault.BuildInProgress) {
		return err // a conflict means that the build has started or finished
	}
	if err := svc.Failpoint("master.dispatch.after_call"); err != nil {
		return err
	}
	return svc.touchQueued(ctx, id)
}

// touchQueued updates a queued job's heartbeat, so that no sweep considers it stalled.
func (svc *Service) touchQueued(ctx context.Context, id template.JobID) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, id)
		if err != nil || j.State != template.JobQueued {
			return err
		}
		_, err = templatedb.TouchJob(ctx, tx, j)
		return err
	})
}

// sweepQueued dispatches long-queued jobs again, because a restarted template center has lost their
// credentials. Each master does so for the jobs whose credentials it holds; a job fails if no
// master has them. Public jobs need no dispatch while a template center is up, because the database
// is its queue.
func (svc *Service) sweepQueued(ctx context.Context) error {
	f := templatedb.JobFilter{States: []template.JobState{template.JobQueued}, Limit: sweep.BatchSize}
	var errs []error
	for range sweep.MaxPages { // page past the jobs that are merely waiting
		var list []template.Job
		var now time.Time
		var up bool
		err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
			now, f.ChangedBefore = tx.Now, tx.Now.Add(-svc.Timings.RedispatchAfter)
			if up, err = templatedb.CentersUp(ctx, tx); err != nil {
				return err
			}
			list, err = templatedb.ListJobs(ctx, tx, f)
			return err
		})
		errs = append(errs, err)
		for _, j := range list {
			if ctx.Err() != nil {
				break
			}
			errs = append(errs, svc.redispatch(ctx, j, now, up))
			f.After = templatedb.Place{At: j.ChangedAt, ID: string(j.ID)}
		}
		if err != nil || ctx.Err() != nil || len(list) < sweep.BatchSize {
			break
		}
	}
	return errors.Join(append(errs, svc.pruneCredentials(ctx))...)
}

// redispatch dispatches a long-queued job again, or fails it. up reports whether a template center
// is up.
func (svc *Service) redispatch(ctx context.Context, j template.Job, now time.Time, up bool) error {
	if k, err := spec.DecodeTemplate(j.Request); !j.NeedsBuilder() || err == nil && !k.Private && up {
		return nil
	}
	quiet := now.Sub(j.ChangedAt)
	err := svc.sendToCenter(ctx, j.ID)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fault.CredentialsLost) && quiet < svc.Timings.CredentialsLostAfter:
		return nil // another master may have them
	case fault.Of(err).Class.Retry && quiet < svc.PendingStaleAfter && !errors.Is(err, fault.CredentialsLost):
		return err
	}
	return svc.failQueued(ctx, j.ID, err)
}

// setQueuePosition fills in the position of a job that waits for a builder.
func setQueuePosition(ctx context.Context, tx *store.Tx, j template.Job, shown *cubeapi.Job) (err error) {
	if j.State != template.JobQueued || !j.NeedsBuilder() {
		return nil
	}
	if shown.QueuePosition, err = templatedb.QueuePlace(ctx, tx, j); err != nil {
		return err
	}
	shown.QueueLength, err = templatedb.QueueLen(ctx, tx)
	return err
}

// failQueued fails a job that could not be dispatched. A job that has left the queue was dispatched
// after all, and only the response was lost.
func (svc *Service) failQueued(ctx context.Context, id template.JobID, why error) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, id)
		if err != nil || j.State != template.JobQueued {
			return err
		}
		if hold, _, err := templatedb.HoldOf(ctx, tx, j); err != nil || hold == template.Held {
			return err // a builder started it and has not reported yet
		}
		d := fault.DetailOf(why)
		j.Error, j.ErrorCode = httpapi.Clip(d.Message), d.Code
		if _, err = templatedb.MoveJob(ctx, tx, j, template.OnJobFailed); err != nil {
			return err
		}
		return logJob(ctx, tx, id, "failed: %s", j.Error)
	})
	if err == nil {
		svc.dropCredentials(id) // only after the commit, or a sweep would report them as lost
	}
	return err
}
