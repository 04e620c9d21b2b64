package templatecenter

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	sweepLock    = "tc_reconcile_v1"
	sweepLimit   = 200 // rows per query
	sweepPages   = 20  // pages per scan, for scans that may skip rows
	sweepTimeout = 5 * time.Minute
	// deletingAfter is how long the sweep waits for the master to delete a released artifact.
	deletingAfter = 5 * time.Minute
	// orphanAfter is the age at which the remains of a build are removed. It far exceeds the time between
	// storing and registering an artifact.
	orphanAfter = time.Hour
	// uploadAfter is the minimum age at which an incomplete upload is aborted. The upload must also be
	// older than any running build.
	uploadAfter = 24 * time.Hour
)

// sweep cleans up after crashed builders. Only one process sweeps at a time.
func (c *Center) sweep(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	t := c.cfg.TemplateCenter
	anyPhase, pulling := func(template.Phase) bool { return true }, func(p template.Phase) bool { return p == template.PhasePulling }
	_, err := c.db.WithLock(ctx, sweepLock, 0, func(ctx context.Context) error {
		var backfill error
		if c.listing.due() {
			backfill = c.backfillStoreRecords(ctx)
		}
		return errors.Join(
			c.sweepStalled(ctx, template.JobQueued, anyPhase, t.PendingStaleAfter),
			c.sweepStalled(ctx, template.JobBuilding, pulling, t.PullingStaleAfter),
			c.sweepStalled(ctx, template.JobBuilding, func(p template.Phase) bool { return !pulling(p) }, t.RunningStaleAfter),
			c.sweepStore(ctx),
			backfill)
	})
	if err != nil && !errors.Is(err, context.Canceled) {
		c.log.WarnContext(ctx, "sweep failed", slog.String("error", err.Error()))
	}
}

// sweepStore runs the steps that delete data. The guard logs a suspension.
func (c *Center) sweepStore(ctx context.Context) error {
	if err := c.guard.CheckDelete(ctx); err != nil {
		return ignore.Error(err, fault.DeletionSuspended)
	}
	inst, err := installation.Get(ctx, c.db)
	if err != nil {
		return err
	}
	if !c.listing.due() && inst.DiscardBefore.Equal(c.listing.discardBefore) {
		return errors.Join(c.finishDeletes(ctx), c.expireUploads(ctx, inst), c.abortUploads(ctx))
	}
	return errors.Join(c.finishDeletes(ctx), c.sweepRemains(ctx), c.expireUploads(ctx, inst), c.sweepUnknown(ctx, inst.DiscardBefore), c.abortUploads(ctx))
}

// sweepStalled fails the jobs that are neither running nor waiting for their turn, and have been unchanged
// for longer than after by the database's clock. The oldest go first.
func (c *Center) sweepStalled(ctx context.Context, state template.JobState, phase func(template.Phase) bool, after time.Duration) error {
	var old []template.Job
	err := c.db.View(ctx, func(tx *store.Tx) error {
		old = nil
		f := templatedb.JobFilter{States: []template.JobState{state}, ChangedBefore: tx.Now.Add(-after), Limit: sweepLimit}
		for range sweepPages { // page on, so that waiting jobs do not hide stalled ones
			list, err := templatedb.ListJobs(ctx, tx, f)
			if err != nil {
				return err
			}
			holds, err := templatedb.ClaimStatesOf(ctx, tx, list)
			if err != nil {
				return err
			}
			for _, j := range list {
				// A claimed job is subject to the build timeout, and a claimable public job will get its
				// turn.
				if h := holds[j.ID]; h != template.Claimed && (isPrivate(j) || !j.Claimable(h)) && phase(j.Phase) {
					old = append(old, j)
				}
				f.After = templatedb.Cursor{At: j.ChangedAt, ID: string(j.ID)}
			}
			if len(list) < sweepLimit {
				break
			}
		}
		return nil
	})
	errs := []error{err}
	for _, j := range old {
		errs = append(errs, c.failStalled(ctx, j, "no progress was reported in phase "+string(j.Phase)+" for over "+after.String()))
	}
	return errors.Join(errs...)
}

// failLost fails the jobs whose builder is lost and that cannot be restarted, because no attempts remain or
// their credentials are gone. canBuild reports whether this process could build a job.
func (c *Center) failLost(ctx context.Context, canBuild func(template.Job) bool) error {
	var lost []template.Job
	err := c.db.View(ctx, func(tx *store.Tx) error {
		list, err := templatedb.ListJobs(ctx, tx, templatedb.JobFilter{States: []template.JobState{template.JobBuilding}, Limit: sweepLimit})
		if err != nil {
			return err
		}
		holds, err := templatedb.ClaimStatesOf(ctx, tx, list)
		lost = nil
		for _, j := range list {
			if h := holds[j.ID]; h == template.ClaimsExhausted || h == template.ClaimExpired && !canBuild(j) {
				lost = append(lost, j)
			}
		}
		return err
	})
	errs := []error{err}
	for _, j := range lost {
		errs = append(errs, c.failStalled(ctx, j, "the builder was lost in phase "+string(j.Phase)+", and the job cannot be restarted"))
	}
	return errors.Join(errs...)
}

// failStalled fails j, unless its row has changed since it was read.
func (c *Center) failStalled(ctx context.Context, j template.Job, reason string) error {
	j.Error, j.ErrorCode = fault.New(fault.BuildStalled, "job %s: %s", j.ID, reason).Error(), fault.BuildStalled.Name
	err := c.db.Update(ctx, func(tx *store.Tx) error {
		// A claim in the meantime causes a version conflict.
		_, err := templatedb.MoveJob(ctx, tx, j, template.OnJobStalled)
		if err != nil {
			return err
		}
		return templatedb.AddLog(ctx, tx, j.ID, templatedb.LogLine{At: tx.Now, Source: logSource, Line: j.Error})
	})
	switch {
	case errors.Is(err, fault.VersionConflict): // the job made progress
		return nil
	case err != nil:
		return err
	}
	c.metrics.stalled.Inc()
	c.log.WarnContext(ctx, "marked a stalled job as failed", slog.String("job_id", string(j.ID)))
	return nil
}

// finishDeletes removes released artifacts whose delete request was lost.
func (c *Center) finishDeletes(ctx context.Context) error {
	old, err := store.Read(ctx, c.db, func(tx *store.Tx) ([]template.Artifact, error) {
		return templatedb.ListArtifacts(ctx, tx, templatedb.ArtifactFilter{States: []template.ArtifactState{template.ArtifactDeleting}, ChangedBefore: tx.Now.Add(-deletingAfter), Limit: sweepLimit})
	})
	errs := []error{err}
	for _, a := range old {
		if err := c.delete(ctx, a.ID); !errors.Is(err, fault.StateConflict) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// multipartStore is a store that keeps the parts of an interrupted upload until it is aborted. A directory
// store cleans up when it is opened instead.
type multipartStore interface {
	AbortUploads(ctx context.Context, before time.Time, match func(key string) bool) (int, error)
}

// abortUploads aborts the incomplete uploads of crashed builders.
func (c *Center) abortUploads(ctx context.Context) error {
	s, ok := c.artifacts.Store.(multipartStore)
	if !ok {
		return nil
	}
	before := time.Now().Add(-max(uploadAfter, 2*c.cfg.TemplateCenter.BuildTimeout))
	n, err := s.AbortUploads(ctx, before, objectKeyPattern.MatchString)
	if n > 0 {
		c.log.WarnContext(ctx, "aborted incomplete uploads", slog.Int("uploads", n))
	}
	return err
}

// abortUploadsOf aborts the incomplete uploads of key. For an artifact's key, the caller holds the
// artifact's lock.
func (c *Center) abortUploadsOf(ctx context.Context, key string) error {
	s, ok := c.artifacts.Store.(multipartStore)
	if !ok {
		return nil
	}
	// A server's clock may be ahead of ours.
	_, err := s.AbortUploads(ctx, time.Now().Add(uploadAfter), func(k string) bool { return k == key })
	return err
}
