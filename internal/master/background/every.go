package background

import (
	"context"
	"sync"
	"time"
)

// Every calls do at each interval until ctx ends or stop is called. stop waits for a call in
// progress.
func Every(ctx context.Context, interval time.Duration, do func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				do(ctx)
			}
		}
	})
	return func() { cancel(); done.Wait() }
}
