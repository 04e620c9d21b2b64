package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Expirer pauses or terminates sandboxes whose timeout has passed.
type Expirer struct {
	DB        *masterdb.DB
	Outbox    *outbox.Dispatcher
	Lifecycle interface {
		TerminateTx(ctx context.Context, tx *store.Tx, id sandbox.ID, reason string, after time.Duration) (sandbox.Sandbox, error)
		beginTransition(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, after time.Duration) (sandbox.Sandbox, error)
		pauseAttemptsExhausted(attempts int) bool
	}
}

func (ex *Expirer) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_expired", Run: ex.sweepExpired},
	}
}

// deadlineInterval is how often Run looks for deadlines that have passed.
const deadlineInterval = 250 * time.Millisecond

// Run expires E2B sandboxes between sweeps until ctx ends, because their clients count on the
// second. The sweep repeats and reports whatever fails here.
func (ex *Expirer) Run(ctx context.Context) {
	defer periodic.Start(ctx, deadlineInterval, func(ctx context.Context) {
		list, err := store.Read(ctx, ex.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) {
			return sandboxdb.ListPastDeadline(ctx, tx, sweep.BatchSize)
		})
		if err == nil {
			_ = ex.expireAll(ctx, list) // see above
		}
	})()
	<-ctx.Done()
}

// sweepExpired pauses or terminates the sandboxes whose idle timeout has passed.
func (ex *Expirer) sweepExpired(ctx context.Context) error {
	list, err := store.Read(ctx, ex.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) {
		return sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
			States:    []sandbox.State{sandbox.Allocating, sandbox.Starting, sandbox.Running},
			ExpiredBy: tx.Now, Limit: sweep.BatchSize, OldestFirst: true,
		})
	})
	return errors.Join(err, ex.expireAll(ctx, list))
}

func (ex *Expirer) expireAll(ctx context.Context, list []sandbox.Sandbox) error {
	var errs []error
	for _, s := range list {
		errs = append(errs, ex.expire(ctx, s.ID))
	}
	if len(list) > 0 {
		ex.Outbox.Notify(outbox.TopicSandboxDelete, outbox.TopicTransition, outbox.TopicRoute)
	}
	return errors.Join(errs...)
}

// expire applies a sandbox's on_timeout action, unless it was used in the meantime. The transition
// and its outbox message commit together, so an unavailable host is called when it returns.
func (ex *Expirer) expire(ctx context.Context, id sandbox.ID) error {
	return ex.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil || !idleTimerRuns(s) {
			return err
		}
		over, err := sandboxdb.TakeExpired(ctx, tx, id, s.State)
		if err != nil || !over {
			return err
		}
		if s.Life.OnTimeout != sandbox.Pause || s.State != sandbox.Running {
			_, err = ex.Lifecycle.TerminateTx(ctx, tx, id, reasonTimeout, 0)
			return err
		}
		s.Life.Wish = s.Life.Wish.TimedOut(s.ExpiresAt)
		// The last attempt drops the memory to save the files. The first attempt never does.
		last := s.Life.Wish.Tries > 0 && ex.Lifecycle.pauseAttemptsExhausted(s.Life.Wish.Tries+1)
		e2b := spec.E2B(s)
		s.ExpiresAt, s.Life.WithMemory = time.Time{}, !last && (e2b == nil || !e2b.PauseFilesOnly)
		_, err = ex.Lifecycle.beginTransition(ctx, tx, s, sandbox.OnPauseAsked, 0)
		return err
	})
}
