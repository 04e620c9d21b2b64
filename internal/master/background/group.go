// Package background runs work that outlives its request but not the master.
package background

import (
	"context"
	"sync"
	"time"
)

// Group runs background tasks and stops them together.
type Group struct {
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu      sync.Mutex
	stopped bool
}

// NewGroup returns a Group that accepts tasks until Stop.
func NewGroup() *Group {
	ctx, cancel := context.WithCancel(context.Background())
	return &Group{ctx: ctx, cancel: cancel}
}

// Context returns a context that Stop cancels.
func (g *Group) Context() context.Context { return g.ctx }

// Detach returns a context with the values of ctx that ends only at the timeout or at Stop.
func (g *Group) Detach(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	unhook := context.AfterFunc(g.ctx, cancel)
	return ctx, func() { unhook(); cancel() }
}

// Go runs task in a goroutine, unless the group has stopped. The task's context has
// the values of ctx, such as the trace and request ID, but only Stop cancels it.
func (g *Group) Go(ctx context.Context, task func(ctx context.Context)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	unhook := context.AfterFunc(g.ctx, cancel)
	g.tasks.Go(func() {
		defer cancel()
		defer unhook()
		task(ctx)
	})
}

// Stop cancels all tasks and waits for them.
func (g *Group) Stop() {
	g.mu.Lock()
	g.stopped = true
	g.mu.Unlock()
	g.cancel()
	g.tasks.Wait()
}
