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

// sweepBuilt resumes jobs that are built, or whose bytes are moved, and go no
// further, the one that waits longest first. In a process that has just begun
// that is each of them: whoever had them before may have ended. Jobs that cannot
// go on yet hide none behind them: it looks past the first page.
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
			svc.goOn(ctx, j.ID, slots)
			f.After = templatedb.Place{At: j.ChangedAt, ID: string(j.ID)}
		}
		if err != nil || len(list) < sweep.BatchSize {
			return err
		}
	}
	return nil
}

// sweepStalled ends builds that nobody reported on for too long. The template
// centre does so too; this is for one that is away for good.
func (svc *Service) sweepStalled(ctx context.Context) error {
	after := svc.RunningStaleAfter + svc.CenterReconcileInterval
	list, err := svc.stalled(ctx, after)
	errs := []error{err}
	for _, j := range list {
		j.Error, j.ErrorCode = fault.New(fault.BuildStalled, "job %s: %s with no report for over %s", j.ID, j.Phase, after).Error(), fault.BuildStalled.Name
		err := svc.DB.Update(ctx, func(tx *store.Tx) error {
			_, err := templatedb.MoveJob(ctx, tx, j, template.OnJobStalled)
			return err
		})
		if !errors.Is(err, fault.VersionConflict) { // else somebody reported meanwhile
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// stalled returns the builds on which nothing happened for that long, unless
// they have a builder, or wait for another while there is one.
func (svc *Service) stalled(ctx context.Context, after time.Duration) (old []template.Job, err error) {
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
