package jobs

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

const refillInterval = time.Second

// Pool decides which warm sandboxes a host needs.
type Pool interface {
	// Shrink evicts the sandboxes that are no longer needed.
	Shrink(now time.Time)
	// Next returns the sandbox to boot now, if any.
	Next(now time.Time) (journal.Entry, bool)
	// NotBefore returns the earliest time for the next boot.
	NotBefore() time.Time
}

// Refiller maintains the warm pools, booting one sandbox at a time.
type Refiller struct {
	Pool      Pool
	Wake      <-chan struct{} // triggers an early pass
	HasMemory func() bool     // whether the machine has the memory for one more
	Boot      func(context.Context, journal.Entry)
}

// Run works until ctx ends.
func (r Refiller) Run(ctx context.Context) {
	for {
		now := time.Now()
		r.Pool.Shrink(now)
		if e, ok := r.Pool.Next(now); ok && r.HasMemory() && ctx.Err() == nil {
			r.Boot(ctx, e)
			continue
		}
		delay := refillInterval
		if notBefore := r.Pool.NotBefore(); notBefore.After(now) {
			delay = min(delay, notBefore.Sub(now))
		}
		select {
		case <-ctx.Done():
			return
		case <-r.Wake:
		case <-time.After(delay):
		}
	}
}
