package templatecenter

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

const (
	collectInterval = time.Hour // finds what crashed processes left
	collectRetry    = 5 * time.Minute
	// collectRest is the delay after a collection, as a multiple of its duration. Each one reads every
	// manifest, so a series of deletes must not keep the store busy.
	collectRest = 3
)

// chunkCollector runs the garbage collection of chunks: at startup, after removals and periodically.
type chunkCollector struct {
	log     *slog.Logger
	removed wake.Signal
}

// collectable returns the stores from which data may be deleted now.
func (c *Center) collectable(ctx context.Context) ([]*artifact.Store, error) {
	if err := c.guard.CheckDelete(ctx); err != nil {
		return nil, err
	}
	if own, err := c.ownsLegacy(ctx); !own {
		return []*artifact.Store{c.artifacts}, err
	}
	return []*artifact.Store{c.artifacts, c.legacy}, nil
}

// run collects in the stores that collectable returns, until ctx is done.
func (gc chunkCollector) run(ctx context.Context, collectable func(context.Context) ([]*artifact.Store, error)) {
	for ctx.Err() == nil {
		began, next := time.Now(), collectInterval
		stores, err := collectable(ctx)
		if err != nil { // the sweep and the guard log the cause
			next = collectRetry
		}
		for _, s := range stores {
			freed, err := s.Collect(ctx)
			if freed.Chunks > 0 {
				gc.log.InfoContext(ctx, "removed unused chunks", slog.Int("chunks", freed.Chunks), slog.Int64("bytes", freed.Bytes))
			}
			if err != nil && ctx.Err() == nil {
				gc.log.WarnContext(ctx, "failed to remove unused chunks", slog.String("error", err.Error()))
				next = collectRetry
			}
		}
		_ = backoff.Sleep(ctx, collectRest*time.Since(began)) // the loop checks ctx
		select {
		case <-ctx.Done():
		case <-gc.removed:
		case <-time.After(next):
		}
	}
}
