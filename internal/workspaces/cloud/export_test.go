package cloud

import (
	"context"
	"runtime"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// SimulateLoad makes every write attempt a group commit, even without concurrent writes.
func (s *Store) SimulateLoad() { s.writers.active.Add(1) }

// InOneGroup runs up to minSplit calls concurrently, and delays their group until all are queued and
// meanwhile has run. It returns their errors and the number committed in a group.
func (s *Store) InOneGroup(meanwhile func(), calls ...func() error) (errs []error, grouped int64) {
	q := &s.writers
	queued := func() int {
		q.mu.Lock()
		defer q.mu.Unlock()
		return len(q.queue)
	}
	s.SimulateLoad()
	q.update(func() { q.running += s.DB.Attempts() })
	errs, grouped = make([]error, len(calls)), q.grouped.Load()
	var all sync.WaitGroup
	for i, call := range calls {
		all.Go(func() { errs[i] = call() })
		for queued() <= i {
			runtime.Gosched()
		}
	}
	meanwhile()
	q.update(func() { q.running -= s.DB.Attempts() })
	all.Wait()
	return errs, q.grouped.Load() - grouped
}

// RanAlone returns how many calls have run alone after they joined a group.
func (s *Store) RanAlone() int64 { return s.writers.ranAlone.Load() }

// Panicking is a write that panics.
type Panicking struct{}

func (Panicking) class() class { return classWrite }

func (Panicking) run(context.Context, *txn) (None, error) { panic("a defect") }

// Calling is a write that calls Func inside its transaction.
type Calling struct {
	Func func() error `json:"-"`
}

func (Calling) class() class { return classWrite }

func (c Calling) run(context.Context, *txn) (None, error) { return None{}, c.Func() }

// Uncommitted runs a call without committing. It reads through from, without locks if that is a View, and
// writes to tx.
func Uncommitted[A any](ctx context.Context, s *Store, from, tx *store.Tx, epoch lease.Epoch, call Call[A]) error {
	t := s.begin(tx, workspacedb.NewUnit(from))
	t.lease.Epoch = epoch
	if _, err := call.run(ctx, t); err != nil {
		return err
	}
	return t.flush(ctx, nil)
}

// UncommittedRequest is Uncommitted for a user's request.
func UncommittedRequest[A any](ctx context.Context, s *Store, from, tx *store.Tx, caller Caller, req Request[A]) error {
	t := s.begin(tx, workspacedb.NewUnit(from))
	if err := t.admit(ctx, caller, req.access()); err != nil {
		return err
	}
	if _, err := req.run(ctx, t); err != nil {
		return err
	}
	return t.flush(ctx, nil)
}

// StorePlainMCP gives a run unencrypted servers, as format 3 has them.
func (s *Store) StorePlainMCP(ctx context.Context, id workspace.RunID, servers string) error {
	return s.transact(ctx, true, func(ctx context.Context, t *txn) error {
		_, r, err := lockOwned(ctx, t, workspacedb.Runs, id)
		if err != nil {
			return err
		}
		r.Options.MCP = servers
		return t.flush(ctx, nil)
	})
}
