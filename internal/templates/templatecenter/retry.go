package templatecenter

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// withBuildLock runs fn if it gets an artifact's lock within wait. If fn fails after the lock is lost, that is the error.
func (c *Center) withBuildLock(ctx context.Context, j claim, id template.ArtifactID, wait time.Duration, fn func(context.Context) error) (locked bool, _ error) {
	return c.db.WithLock(ctx, lockOf(id), wait, func(ctx context.Context) error {
		err := fn(ctx)
		if lost := context.Cause(ctx); err != nil && errors.Is(lost, fault.StoreUnavailable) {
			j.cutOff.Store(true)
			return lost
		}
		return err
	})
}

// mayRetry reports whether an outage of the database may have caused the error of a build.
func (c claim) mayRetry(err error) bool {
	switch {
	case err == nil, errors.Is(err, fault.BuildTooLong), c.Epoch >= maxRetriedEpoch:
		return false
	case c.cutOff.Load(): // calls to the master, and through it to hosts, fail too
		return errors.Is(err, fault.StaleController) || errors.Is(err, fault.StoreUnavailable) || isRetryable(err)
	}
	// An outage between two renewals has the same code as one of the artifact store, which may last.
	return errors.Is(err, fault.StoreUnavailable) && c.Epoch < template.MaxBuilders
}

// maxRetriedEpoch ends a job whose builds keep meeting outages, with the error of the last.
const maxRetriedEpoch = 20

// retry keeps an interrupted build's credentials until the database takes its job back.
func (q *queue) retry(c claim) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.interrupted[c.job.ID] = c
}

func (q *queue) ownsLocked(job template.JobID) bool {
	_, waiting := q.interrupted[job]
	return waiting || q.running[job]
}

// urgency puts a retried private job before all others, in the slot that it had. The master has dropped its
// credentials, and would fail it after a short wait.
func urgency(j template.Job) int {
	if j.Plan.Returned > 0 && isPrivate(j) {
		return 1
	}
	return 0
}

// returnInterrupted queues the jobs of interrupted builds again.
func (q *queue) returnInterrupted(ctx context.Context) error {
	q.mu.Lock()
	waiting := maps.Clone(q.interrupted)
	q.mu.Unlock()
	for id, c := range waiting {
		err := q.returnJob(ctx, c, "lost its database, lock or artifact store")
		if err != nil && !isObsolete(err) {
			return err
		}
		q.mu.Lock()
		if delete(q.interrupted, id); err == nil {
			q.submissions[id] = c.inputs
		}
		q.mu.Unlock()
	}
	return nil
}

// returnJob queues a job again without counting an attempt, unless it has ended or has another builder. The lease
// may have expired.
func (q *queue) returnJob(ctx context.Context, c claim, why string) error {
	return q.c.db.Update(ctx, func(tx *store.Tx) error {
		if err := ignore.Error(tx.Release(ctx, c.Fence), fault.StaleController); err != nil {
			return err
		}
		j, err := templatedb.LockJob(ctx, tx, c.job.ID) // excludes a report that the master is still storing, and a claim
		if err != nil {
			return err
		}
		_, last, err := templatedb.ClaimStateOf(ctx, tx, j)
		if err != nil {
			return err
		}
		if last.Fence() != c.Fence || j.State != template.JobQueued && j.State != template.JobBuilding {
			return fault.New(fault.StaleController, "job %s no longer belongs to this builder", j.ID)
		}
		j.Plan.Return(c.Epoch)
		if _, err = templatedb.MoveJob(ctx, tx, j, template.OnJobReturned); err != nil {
			return err
		}
		return templatedb.AddLog(ctx, tx, j.ID, templatedb.LogLine{At: tx.Now, Source: logSource, Line: "template center " + c.Holder + " " + why + " and returns the job to the queue"})
	})
}
