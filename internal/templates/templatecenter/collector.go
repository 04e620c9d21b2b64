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

// run collects in the stores that are not nil, until ctx is done.
func (gc chunkCollector) run(ctx context.Context, stores ...*artifact.Store) {
	for ctx.Err() == nil {
		began, next := time.Now(), collectInterval
		for _, s := range stores {
			if s == nil {
				continue
			}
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
