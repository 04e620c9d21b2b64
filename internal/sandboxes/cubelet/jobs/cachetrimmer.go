package jobs

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

const trimInterval = time.Second

// CacheTrimmer evicts on-demand templates while the cache is too large for its limit or its disk.
type CacheTrimmer struct {
	Exceeded func() bool
	EvictOne func(context.Context) bool // false if nothing can be evicted
}

// Run works until ctx ends.
func (t CacheTrimmer) Run(ctx context.Context) {
	periodic.Run(ctx, trimInterval, func(ctx context.Context) {
		for ctx.Err() == nil && t.Exceeded() {
			if !t.EvictOne(ctx) {
				return
			}
		}
	})
}
