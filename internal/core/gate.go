package core

import (
	"context"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// MaxUserCalls is how many requests of users are at the database at once: half
// of MariaDB's pool. The others wait in front of it. Without that, a flood of
// them would stand before the controller's renewal until its lease expired.
const MaxUserCalls = 16

// gate admits MaxUserCalls at a time, in order. Its zero value is ready.
type gate struct {
	once  sync.Once
	slots chan struct{}
}

func (g *gate) enter(ctx context.Context, wait time.Duration) error {
	g.once.Do(func() { g.slots = make(chan struct{}, MaxUserCalls) })
	select {
	case g.slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(wait):
		return fault.New(fault.StoreUnavailable, "too many requests at once: this one waited for %s", wait)
	}
}

func (g *gate) leave() { <-g.slots }
