package core

import (
	"sync"

	"github.com/paddock-dev/paddock/internal/workspace"
)

// runDeleted is the topic of every deleted run. Other topics are run ids.
const runDeleted workspace.RunID = "deleted"

// wakers notifies goroutines of this process's commits. Its zero value is ready.
type wakers struct {
	mu     sync.Mutex
	topics map[workspace.RunID]map[chan struct{}]bool
}

// subscribe returns a channel that has a value if the topic was woken since the last receive.
func (w *wakers) subscribe(topic workspace.RunID) (woken <-chan struct{}, stop func()) {
	c := make(chan struct{}, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.topics == nil {
		w.topics = map[workspace.RunID]map[chan struct{}]bool{}
	}
	if w.topics[topic] == nil {
		w.topics[topic] = map[chan struct{}]bool{}
	}
	w.topics[topic][c] = true
	return c, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.topics[topic], c); len(w.topics[topic]) == 0 {
			delete(w.topics, topic)
		}
	}
}

func (w *wakers) wake(topic workspace.RunID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.topics[topic] {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// wakeRuns notifies the followers of every run that the committed transaction may have changed.
func (t *txn) wakeRuns() {
	for _, a := range t.opens {
		if a.Run == nil {
			continue
		}
		if t.s.wakers.wake(a.Run.ID); a.Run.Deleted && a.Run.Settled() {
			t.s.wakers.wake(runDeleted)
		}
	}
}
