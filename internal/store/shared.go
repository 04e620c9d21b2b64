package store

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	maxGroup = 64
	// maxGroupWait is how long a call waits for a running transaction before it starts another.
	maxGroupWait = 50 * time.Millisecond
	// groupTimeout bounds how long one call's wait for a lock can delay the others of its group.
	groupTimeout = 2 * time.Second
)

// errRunAlone tells a call that its group wrote nothing.
var errRunAlone = errors.New("run the call in its own transaction")

// sharedCall is a call of UpdateShared that waits for a group.
type sharedCall struct {
	ctx  context.Context
	fn   func(tx *Tx) error
	done chan error
	left bool // it failed without an effect on its group
}

// sharedQueue holds the calls that arrive while a shared transaction runs.
type sharedQueue struct {
	options sql.TxOptions

	mu      sync.Mutex
	waiting []*sharedCall
	running int       // transactions
	started time.Time // of the latest
}

// due reports whether another transaction should start. Small groups keep more distance the more are running: those
// are probably waiting for the same counter, which each holds for a whole commit. The caller holds q.mu.
func (q *sharedQueue) due() bool {
	if len(q.waiting) == 0 {
		return false
	}
	return q.running == 0 || len(q.waiting) >= maxGroup || time.Since(q.started) >= maxGroupWait<<min(q.running-1, 3)
}

// UpdateShared is Update with group commit. A call runs at once if no other does. Calls that arrive
// meanwhile run one after another in a single transaction, which merges their InsertRow and
// UpdateRow statements. A call that fails runs again alone. So do all others, unless it had used only
// Memoize and Prefetch. Only a call's own errors and a failed commit therefore reach it.
func (s *Store) UpdateShared(ctx context.Context, fn func(tx *Tx) error) error {
	return s.runShared(ctx, &s.shared, fn)
}

// UpdateReport is UpdateShared for the reports of hosts, which must not wait for other writes.
func (s *Store) UpdateReport(ctx context.Context, fn func(tx *Tx) error) error {
	return s.runShared(ctx, &s.reports, fn)
}

// ViewShared is View for a few short reads. Calls share a transaction as in UpdateShared. It begins after all of
// them, so each sees all that was committed before it.
func (s *Store) ViewShared(ctx context.Context, fn func(tx *Tx) error) error {
	return s.runShared(ctx, &s.reads, fn)
}

func (s *Store) runShared(ctx context.Context, q *sharedQueue, fn func(tx *Tx) error) error {
	q.mu.Lock()
	if q.running == 0 {
		q.running, q.started = 1, time.Now()
		q.mu.Unlock()
		defer s.finishGroup(q)
		return s.run(ctx, q.options, fn)
	}
	c := &sharedCall{ctx: ctx, fn: fn, done: make(chan error, 1)}
	q.waiting = append(q.waiting, c)
	q.mu.Unlock()
	if err := s.awaitGroup(q, c); !errors.Is(err, errRunAlone) {
		return err
	}
	return s.run(ctx, q.options, fn)
}

// awaitGroup returns the outcome of c's group. Once a group has taken c, it waits even if c is
// canceled, because the group may still be using the caller's variables.
func (s *Store) awaitGroup(q *sharedQueue, c *sharedCall) error {
	timer := time.NewTimer(maxGroupWait)
	defer timer.Stop()
	for {
		select {
		case err := <-c.done:
			return err
		case <-timer.C:
		case <-c.ctx.Done():
		}
		q.mu.Lock()
		i := slices.Index(q.waiting, c)
		switch {
		case i < 0:
			q.mu.Unlock()
			return <-c.done
		case c.ctx.Err() != nil:
			q.waiting = slices.Delete(q.waiting, i, i+1)
			q.mu.Unlock()
			return errRunAlone // Update reports the cancellation
		case q.due():
			s.startGroup(q)
		}
		q.mu.Unlock()
		timer.Reset(maxGroupWait)
	}
}

// finishGroup ends a shared transaction and starts the next.
func (s *Store) finishGroup(q *sharedQueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running--; q.due() {
		s.startGroup(q)
	}
}

// startGroup runs the oldest waiting calls. The caller holds the queue's lock.
func (s *Store) startGroup(q *sharedQueue) {
	n := min(len(q.waiting), maxGroup)
	calls := slices.Clone(q.waiting[:n])
	q.waiting = slices.Delete(q.waiting, 0, n)
	q.running, q.started = q.running+1, time.Now()
	go func() {
		err := s.runGroup(q.options, calls)
		s.finishGroup(q)
		for _, c := range calls {
			if c.left {
				c.done <- errRunAlone
			} else {
				c.done <- err
			}
		}
	}()
}

// runGroup returns nil, errRunAlone, or the error of a commit whose outcome is unknown.
func (s *Store) runGroup(o sql.TxOptions, calls []*sharedCall) (err error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	limit := time.AfterFunc(groupTimeout, cancel)
	defer limit.Stop()
	committing := false
	err = s.runOnce(ctx, s.db, o, func(tx *Tx) (err error) {
		defer func() {
			if recover() != nil { // it recurs on the goroutine of the call that caused it
				err = errRunAlone
			}
		}()
		tx.group = &group{ctx: ctx, calls: calls, memoized: map[any]any{}}
		for _, c := range calls {
			tx.group.caller = c.ctx
			before := tx.effects
			c.left = c.ctx.Err() != nil || c.fn(tx) != nil
			if tx.group.failed != nil || c.left && !tx.readOnly && tx.effects != before || !limit.Reset(groupTimeout) {
				return errRunAlone
			}
		}
		if err := tx.finishGroup(); err != nil {
			return err
		}
		if committing = limit.Stop(); !committing {
			return errRunAlone
		}
		return nil
	})
	if err != nil && (s.reconnectAfter(err) || !committing || o.ReadOnly || s.d.isRetryable(err)) {
		return errRunAlone
	}
	return s.toFault(ctx, err)
}
