package proxy

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
)

// synctest fails a test that leaves goroutines blocked.
func TestAFloodOfChangesLeavesNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Deps{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
		flood := func() {
			for range 2 * cap(p.changes) {
				p.heard("", true)
			}
		}
		flood()
		if len(p.overflow) != 1 {
			t.Error("the dropped changes are forgotten")
		}
		ctx, cancel := context.WithCancel(t.Context())
		go p.follow(ctx)
		synctest.Wait()
		if len(p.overflow) != 0 {
			t.Error("the dropped changes are not followed")
		}
		cancel()
		synctest.Wait()
		flood()
	})
}
