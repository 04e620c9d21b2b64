package serve

import (
	"context"
	"sync"
)

// hijacked tracks the handlers that have taken over their connections, which net/http forgets.
type hijacked struct {
	stopping context.Context
	handlers sync.WaitGroup
}

type hijackedKey struct{}

// trackHijacked returns the base context for the requests of a server that runs until stopping ends.
func trackHijacked(requests, stopping context.Context) (context.Context, *hijacked) {
	h := &hijacked{stopping: stopping}
	return context.WithValue(requests, hijackedKey{}, h), h
}

// wait returns when the handlers have finished or ctx has ended.
func (h *hijacked) wait(ctx context.Context) {
	done := make(chan struct{})
	go func() { h.handlers.Wait(); close(done) }()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Hijacking must be called before a handler takes over its connection. A stopping server then waits for
// done as it does for other requests. stopping ends when the server begins to stop.
func Hijacking(ctx context.Context) (stopping context.Context, done func()) {
	h, ok := ctx.Value(hijackedKey{}).(*hijacked)
	if !ok {
		return context.Background(), func() {}
	}
	h.handlers.Add(1)
	return h.stopping, h.handlers.Done
}
