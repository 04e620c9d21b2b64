package templates

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// sweepBuilt resumes stuck distributions and migrations, oldest first. Shortly after startup it
// resumes all of them, because their previous owner may have exited. It pages past the jobs that
// cannot proceed yet.
func (svc *Service) sweepBuilt(ctx context.Context) error {
	f := templatedb.JobFilter{States: []template.JobState{template.JobBuilt, template.JobDistributing, template.JobMigrating}, Limit: sweep.BatchSize}
	for range sweep.MaxPages {
		var list []template.Job
		err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
			f.ChangedBefore = tx.Now.Add(-svc.BuiltStaleAfter)
			if svc.Distributor.Fleet.Uptime() < svc.Timings.StartupGrace+svc.SweepInterval {
				f.ChangedBefore = tx.Now
			}
			list, err = templatedb.ListJobs(ctx, tx, f)
			return err
		})
		for _, j := range list {
			slots := svc.distributeSlots
			if j.State == template.JobMigrating {
				slots = svc.migrateSlots
			}
			svc.startJob(ctx, j.ID, slots)
			f.After = templatedb.Cursor{At: j.ChangedAt, ID: string(j.ID)}
		}
		if err != nil || len(list) < sweep.BatchSize {
			return err
		}
	}
	return nil
}

// sweepStalled fails builds that have stopped reporting. The template center does the same; this
// covers one that never comes back.
func (svc *Service) sweepStalled(ctx context.Context) error {
	after := svc.RunningStaleAfter + svc.CenterReconcileInterval
	list, err := svc.stalledBuilds(ctx, after)
	errs := []error{err}
	for _, j := range list {
		errs = append(errs, svc.failStalled(ctx, j, fault.New(fault.BuildStalled, "job %s: %s with no report for over %s", j.ID, j.Phase, after)))
	}
	return errors.Join(errs...)
}

// stalledBuilds returns the builds idle for longer than after, except those that have a builder or
// can be taken over by a running template center.
func (svc *Service) stalledBuilds(ctx context.Context, after time.Duration) (old []template.Job, err error) {
	err = svc.DB.View(ctx, func(tx *store.Tx) error {
		list, err := templatedb.ListJobs(ctx, tx, templatedb.JobFilter{States: []template.JobState{template.JobBuilding}, ChangedBefore: tx.Now.Add(-after), Limit: sweep.BatchSize})
		if err != nil {
			return err
		}
		up, err := templatedb.CentersUp(ctx, tx)
		if err != nil {
			return err
		}
		holds, err := templatedb.ClaimStatesOf(ctx, tx, list)
		old = nil
		for _, j := range list {
			if h := holds[j.ID]; h != template.Claimed && (h == template.Unclaimed || !up) {
				old = append(old, j)
			}
		}
		return err
	})
	return old, err
}

// sweepMigrations fails migrations whose heartbeat has stopped because their master or the template
// center is gone.
func (svc *Service) sweepMigrations(ctx context.Context) error {
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]template.Job, error) {
		return templatedb.ListJobs(ctx, tx, templatedb.JobFilter{States: []template.JobState{template.JobMigrating}, ChangedBefore: tx.Now.Add(-svc.Timings.MigrateStaleAfter), Limit: sweep.BatchSize})
	})
	errs := []error{err}
	for _, j := range list {
		errs = append(errs, svc.failStalled(ctx, j, fault.New(fault.BuildStalled, "job %s: the migration had no heartbeat for over %s", j.ID, svc.Timings.MigrateStaleAfter)))
	}
	return errors.Join(errs...)
}

// failStalled fails a job, unless it has made progress since it was read.
func (svc *Service) failStalled(ctx context.Context, j template.Job, cause error) error {
	j.Error, j.ErrorCode = cause.Error(), fault.BuildStalled.Name
	err := svc.DB.Update(ctx, func(tx *store.Tx) error {
		_, err := templatedb.MoveJob(ctx, tx, j, template.OnJobStalled)
		return err
	})
	return ignore.Error(err, fault.VersionConflict)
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
			f.OnlyPrivate = up
			list, err = templatedb.ListJobs(ctx, tx, f)
			return err
		})
		errs = append(errs, err)
		for _, j := range list {
			if ctx.Err() != nil {
				break
			}
			errs = append(errs, svc.redispatch(ctx, j, now, up))
			f.After = templatedb.Cursor{At: j.ChangedAt, ID: string(j.ID)}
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
	idle := now.Sub(j.ChangedAt)
	err := svc.sendToCenter(ctx, j.ID)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fault.CredentialsLost) && idle < svc.Timings.CredentialsLostAfter:
		return nil // another master may have them
	case fault.Of(err).Class.Retry && idle < svc.PendingStaleAfter && !errors.Is(err, fault.CredentialsLost):
		return err
	}
	return svc.failQueued(ctx, j.ID, err)
}
