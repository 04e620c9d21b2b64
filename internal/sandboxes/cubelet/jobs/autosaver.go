package jobs

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// Autosaver offers an autosave to all running sandboxes, one at a time.
type Autosaver struct {
	Interval  time.Duration // from the end of one pass to the next; 0 disables autosaves
	Log       *slog.Logger
	Sandboxes func() []Sandbox
}

// Run works until ctx ends.
func (a Autosaver) Run(ctx context.Context) {
	for a.Interval > 0 && backoff.Sleep(ctx, a.Interval) == nil {
		for _, s := range a.Sandboxes() {
			if err := s.Autosave(ctx); err != nil && ctx.Err() == nil && !s.Stopped() {
				a.Log.WarnContext(ctx, "failed to save the files of a running sandbox", slog.String("sandbox_id", s.ID), slog.String("error", err.Error()))
			}
		}
	}
}
