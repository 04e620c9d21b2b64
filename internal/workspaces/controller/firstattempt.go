package controller

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// preparedFor is how long after a first attempt its kind of run is assumed to need no other.
const preparedFor = time.Hour

// firstAttempts holds parallel attempts at one task back until the first has cached its setup and its host
// has a checkpoint, from which the others then start. It only saves work, so a restart may lose it.
type firstAttempts struct {
	maxWait    time.Duration
	maxWaiting int // the first attempts need some of the operation workers

	mu       sync.Mutex
	byTask   map[string]*firstAttempt
	prepared map[string]time.Time // by kind
	waiting  int
}

// firstAttempt is a run that others may wait for. Its methods accept nil, which is any other run.
type firstAttempt struct {
	all        *firstAttempts
	task, kind string
	deadline   time.Time
	done       chan struct{}

	awaited, checkpointing bool // guarded by all.mu
}

func newFirstAttempts(maxWait time.Duration, maxWaiting int) *firstAttempts {
	return &firstAttempts{maxWait: maxWait, maxWaiting: maxWaiting, byTask: map[string]*firstAttempt{}, prepared: map[string]time.Time{}}
}

// admit returns when the sandbox for spec should be created. The result is nil unless the run is a first
// attempt, which the caller must end.
func (all *firstAttempts) admit(ctx context.Context, spec *supportpb.GetWorkspaceSpecResponse) *firstAttempt {
	task, kind := spec.GetTaskKey(), fmt.Sprintln(spec.GetPreloadKey(), spec.GetTemplate(), spec.GetCpuMillis(), spec.GetMemoryBytes(), spec.GetDiskBytes())
	all.mu.Lock()
	defer all.mu.Unlock()
	switch first := all.byTask[task]; {
	case task == "" || time.Since(all.prepared[kind]) < preparedFor:
	case first == nil:
		all.byTask[task] = &firstAttempt{all: all, task: task, kind: kind, deadline: time.Now().Add(all.maxWait), done: make(chan struct{})}
		return all.byTask[task]
	case all.waiting < all.maxWaiting:
		first.awaited = true
		all.waiting++
		all.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-first.done:
		case <-time.After(time.Until(first.deadline)):
		}
		all.mu.Lock()
		all.waiting--
	}
	return nil
}

// beginCheckpoint keeps the others waiting until endCheckpoint. It reports whether there are any.
func (f *firstAttempt) beginCheckpoint() (awaited bool) {
	if f == nil {
		return false
	}
	f.all.mu.Lock()
	defer f.all.mu.Unlock()
	f.checkpointing = true
	return f.awaited
}

// endCheckpoint releases the others. If prepared is true, later attempts of this kind do not wait.
func (f *firstAttempt) endCheckpoint(prepared bool) { f.release(prepared, true) }

// end is endCheckpoint for a run that will ask for no checkpoint now. It has no effect if the run has asked.
func (f *firstAttempt) end(prepared bool) { f.release(prepared, false) }

func (f *firstAttempt) release(prepared, checkpointed bool) {
	if f == nil {
		return
	}
	all := f.all
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byTask[f.task] != f || f.checkpointing && !checkpointed {
		return
	}
	delete(all.byTask, f.task)
	close(f.done)
	if prepared {
		maps.DeleteFunc(all.prepared, func(_ string, at time.Time) bool { return time.Since(at) >= preparedFor })
		all.prepared[f.kind] = time.Now()
	}
}
