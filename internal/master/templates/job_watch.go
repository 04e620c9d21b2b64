package templates

import (
	"sync"

	"github.com/paddock-dev/paddock/internal/template"
)

// jobWatchers wakes the long polls of a job's log when this process has changed the job. They also
// poll, for what other processes write.
type jobWatchers struct {
	mu    sync.Mutex
	byJob map[template.JobID]map[chan struct{}]bool
}

// watch returns a channel that receives after each notify, until stop is called.
func (w *jobWatchers) watch(id template.JobID) (changed <-chan struct{}, stop func()) {
	c := make(chan struct{}, 1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byJob == nil {
		w.byJob = map[template.JobID]map[chan struct{}]bool{}
	}
	if w.byJob[id] == nil {
		w.byJob[id] = map[chan struct{}]bool{}
	}
	w.byJob[id][c] = true
	return c, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.byJob[id], c); len(w.byJob[id]) == 0 {
			delete(w.byJob, id)
		}
	}
}

func (w *jobWatchers) notify(id template.JobID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.byJob[id] {
		select {
		case c <- struct{}{}:
		default: // one is already pending
		}
	}
}
