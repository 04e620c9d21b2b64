package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Expirer pauses or terminates sandboxes whose timeout has passed.
type Expirer struct {
	DB        *masterdb.DB
	Outbox    *outbox.Dispatcher
	Lifecycle transitioner
}

// SweepSteps returns the steps that the Expirer adds to the sweep.
func (ex *Expirer) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_expired", Run: ex.sweepExpired},
	}
}

// transitioner is the part of Service that the Expirer uses.
type transitioner interface {
	TerminateTx(ctx context.Context, tx *store.Tx, id sandbox.ID, reason string, after time.Duration) (sandbox.Sandbox, error)
	intend(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, after time.Duration) (sandbox.Sandbox, error)
	outOfPauses(attempts int) bool
}

// sweepExpired ends or pauses sandboxes whose time is up.
func (ex *Expirer) sweepExpired(ctx context.Context) error {
	var list []sandbox.Sandbox
	err := ex.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
			States:    []sandbox.State{sandbox.Allocating, sandbox.Starting, sandbox.Running},
			ExpiredBy: tx.Now, Limit: sweep.BatchSize, OldestFirst: true,
		})
		return err
	})
	errs := []error{err}
	for _, s := range list {
		errs = append(errs, ex.expire(ctx, s.ID))
	}
	if len(list) > 0 {
		for _, topic := range []string{outbox.TopicSandboxDelete, outbox.TopicTransition, outbox.TopicRoute} {
			ex.Outbox.Notify(topic)
		}
	}
	return errors.Join(errs...)
}

// expire does to one sandbox what is to follow from its time being up, unless
// somebody used it meanwhile. The wish and its message are one commit: neither is
// lost, and a host that is away is told when it is back.
func (ex *Expirer) expire(ctx context.Context, id sandbox.ID) error {
	return ex.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil || !timed(s) {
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
		// The last attempt gives up the memory to save the files; the first never does.
		last := s.Life.Wish.Tries > 0 && ex.Lifecycle.outOfPauses(s.Life.Wish.Tries+1)
		s.ExpiresAt, s.Life.WithMemory = time.Time{}, !last
		_, err = ex.Lifecycle.intend(ctx, tx, s, sandbox.OnPauseAsked, 0)
		return err
	})
}
