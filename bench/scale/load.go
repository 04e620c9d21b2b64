package main

import (
	"context"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// background repeats a step in some goroutines, with a pause after each, until stop is called.
func background(ctx context.Context, n int, pause time.Duration, step func(context.Context)) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			for backoff.Sleep(running, pause) == nil {
				step(ctx)
			}
		})
	}
	stop = func() { cancel(); all.Wait() }
	bench.Cleanup(func() error { stop(); return nil })
	return stop
}

// load makes about a dozen creates, deletes and wake-ups a second each, as a million sandboxes a day do.
// It ignores errors, because requests fail during an outage.
func (c *cluster) load(ctx context.Context, sleepers *sleepers) (stop func()) {
	return background(ctx, 4, 300*time.Millisecond, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		created, err := c.create(ctx)
		if err == nil {
			_ = c.delete(ctx, created.SandboxID)
		}
		_ = sleepers.wake(ctx)
	})
}

// startMasters starts those of a cluster at once: two, or one on SQLite.
func (c *cluster) startMasters(ctx context.Context, program string) []*master {
	masters := []*master{c.start(program)}
	if c.dbPID != 0 {
		masters = append(masters, c.start(program))
	}
	for _, m := range masters {
		m.awaitReady(ctx)
	}
	return masters
}
