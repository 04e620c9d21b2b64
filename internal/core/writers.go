package core

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxGroup is the most calls of one transaction.
	maxGroup = 64
	// maxLinger is the longest that a group waits for calls which have not come yet.
	maxLinger = 2 * time.Millisecond
)

// writers puts the controller's writes into groups, which run one at a time. It has
// no goroutine: the caller that gets the turn runs a group. Its zero value is ready.
type writers struct {
	active                   atomic.Int64 // writes, in a group or not
	groups, grouped, leftOut atomic.Int64

	once sync.Once
	turn chan struct{} // full while a group runs
	full chan struct{} // the queue has reached the expected length

	mu       sync.Mutex
	queue    []*writer
	expected int       // calls of the next group
	until    time.Time // they are waited for
}

func (q *writers) init() { q.turn, q.full = make(chan struct{}, 1), make(chan struct{}, 1) }

// await queues w and returns when its group has ended, or with ctx. A call whose
// group has begun may be committed all the same, and one that leads it stays to its end.
func (q *writers) await(ctx context.Context, w *writer, commit func(context.Context, []*writer)) error {
	if err := ctx.Err(); err != nil { // select might give it the turn
		return err
	}
	q.once.Do(q.init)
	q.add(w)
	select {
	case <-ctx.Done():
		q.take(w, 1)
		return ctx.Err()
	case <-w.done:
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
		select {
		case <-w.done: // it was in the group before
		default:
			q.linger()
			group := q.take(w, maxGroup)
			defer q.finish(group, time.Now())
			commit(ctx, group)
		}
	}
	return nil
}

func (q *writers) add(w *writer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.queue = append(q.queue, w); len(q.queue) >= q.expected && len(q.full) == 0 {
		q.full <- struct{}{}
	}
}

// linger gives those that were just answered time to call again. Otherwise the
// first of them would have a transaction to itself while all others wait.
func (q *writers) linger() {
	q.mu.Lock()
	wait, short := time.Until(q.until), len(q.queue) < q.expected
	if len(q.full) > 0 {
		<-q.full
	}
	q.mu.Unlock()
	if short && wait > 0 {
		select {
		case <-q.full:
		case <-time.After(wait):
		}
	}
}

// take removes first from the queue, and the oldest under the same fence up to n in all.
func (q *writers) take(first *writer, n int) []*writer {
	q.mu.Lock()
	defer q.mu.Unlock()
	group := []*writer{first}
	q.queue = slices.DeleteFunc(q.queue, func(w *writer) bool {
		joins := w != first && len(group) < n && w.under == first.under
		if joins {
			group = append(group, w)
		}
		return joins || w == first
	})
	return group
}

// finish lets the calls of a group go on. Waiting for them in vain costs the next
// group at most a quarter of this one's time.
func (q *writers) finish(group []*writer, began time.Time) {
	q.mu.Lock()
	q.expected = min(maxGroup, len(q.queue)+len(group))
	q.until = time.Now().Add(min(maxLinger, time.Since(began)/4))
	q.mu.Unlock()
	for _, w := range group {
		close(w.done)
	}
}
