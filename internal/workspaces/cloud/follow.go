package cloud

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// WatchRun returns a channel that receives a value when this process commits a change that may affect the
// run. Callers must poll to see the commits of other processes.
func (s *Store) WatchRun(id workspace.RunID) (changed <-chan struct{}, stop func()) {
	return s.wakers.Subscribe(id)
}

// RunProgress is a run with some of its entries, from one transaction.
type RunProgress struct {
	Run     *workspace.Run
	Entries []*workspace.Entry
}

// FollowRun returns a run and one page of the entries whose Seq is greater than After.
type FollowRun struct {
	Run   workspace.RunID
	After int64
}

func (FollowRun) access() access { return accessRead }

func (c FollowRun) run(ctx context.Context, t *txn) (RunProgress, error) {
	r, err := GetRun{c.Run}.run(ctx, t)
	switch {
	case err != nil:
		return RunProgress{}, err
	case c.After >= r.Thread.Length:
		return RunProgress{Run: r}, nil
	}
	entries, err := t.u.Entries(ctx, r, c.After, MaxUserPage)
	if err == nil && len(entries) == 0 { // the follower would otherwise busy-loop
		err = fault.New(fault.RecordDamaged, "entry %d of run %s is missing", c.After+1, r.ID)
	}
	return RunProgress{r, entries}, err
}

// runDeleted is the topic of every deleted run. Other topics are run ids.
const runDeleted workspace.RunID = "deleted"

// wakeRuns notifies the followers of every run that the committed transaction may have changed.
func (t *txn) wakeRuns() {
	for _, a := range t.aggregates {
		if a.Run == nil {
			continue
		}
		if a.Run.Publication.IsDue(t.Now) {
			t.s.wakers.Fire(publicationDue)
		}
		if t.s.wakers.Fire(a.Run.ID); a.Run.Deleted && a.Run.Settled() {
			t.s.wakers.Fire(runDeleted)
		}
	}
}
