package templates

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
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
			if time.Since(svc.started) < svc.Timings.StartupGrace+svc.SweepInterval {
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
			f.After = templatedb.Place{At: j.ChangedAt, ID: string(j.ID)}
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
		j.Error, j.ErrorCode = fault.New(fault.BuildStalled, "job %s: %s with no report for over %s", j.ID, j.Phase, after).Error(), fault.BuildStalled.Name
		err := svc.DB.Update(ctx, func(tx *store.Tx) error {
			_, err := templatedb.MoveJob(ctx, tx, j, template.OnJobStalled)
			return err
		})
		if !errors.Is(err, fault.VersionConflict) { // a conflict means that the job made progress
			errs = append(errs, err)
		}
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
		holds, err := templatedb.HoldsOf(ctx, tx, list)
		old = nil
		for _, j := range list {
			if h := holds[j.ID]; h != template.Held && (h == template.Unheld || !up) {
				old = append(old, j)
			}
		}
		return err
	})
	return old, err
}
