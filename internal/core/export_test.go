package core

import (
	"context"
	"runtime"
	"sync"
)

// SeemBusy makes even a lone write try a group.
func (s *Store) SeemBusy() { s.writers.active.Add(1) }

// InOneGroup makes the calls at once, and starts no group before all are queued
// and meanwhile has run. It returns how many were committed in a group.
func (s *Store) InOneGroup(meanwhile func(), calls ...func() error) (errs []error, grouped int64) {
	q := &s.writers
	queued := func() int {
		q.mu.Lock()
		defer q.mu.Unlock()
		return len(q.queue)
	}
	s.SeemBusy()
	q.once.Do(q.init)
	q.turn <- struct{}{}
	errs, grouped = make([]error, len(calls)), q.grouped.Load()
	var all sync.WaitGroup
	for i, call := range calls {
		all.Go(func() { errs[i] = call() })
		for queued() <= i {
			runtime.Gosched()
		}
	}
	meanwhile()
	<-q.turn
	all.Wait()
	return errs, q.grouped.Load() - grouped
}

// LeftOut returns how many calls have run alone after they joined a group.
func (s *Store) LeftOut() int64 { return s.writers.leftOut.Load() }

// Panicking is a write with a defect.
type Panicking struct{}

func (Panicking) class() class { return writing }

func (Panicking) run(context.Context, *txn) (None, error) { panic("a defect") }
