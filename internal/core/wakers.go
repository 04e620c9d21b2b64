package core

import "github.com/paddock-dev/paddock/internal/workspace"

// runDeleted is the topic of every deleted run. Other topics are run ids.
const runDeleted workspace.RunID = "deleted"

// wakeRuns notifies the followers of every run that the committed transaction may have changed.
func (t *txn) wakeRuns() {
	for _, a := range t.opens {
		if a.Run == nil {
			continue
		}
		if t.s.wakers.Fire(a.Run.ID); a.Run.Deleted && a.Run.Settled() {
			t.s.wakers.Fire(runDeleted)
		}
	}
}
