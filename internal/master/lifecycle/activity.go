package lifecycle

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// activityInterval is the longest time between two activity records of a sandbox in use.
const activityInterval = 5 * time.Second

// KeepAlive keeps a sandbox from timing out until done is called, which restarts its idle timer.
func (svc *Service) KeepAlive(ctx context.Context, s sandbox.Sandbox) (done func()) {
	if s.Lifecycle.Timeout <= 0 {
		return func() {}
	}
	// Record activity even if the caller disconnects.
	ctx = context.WithoutCancel(ctx)
	record := func(ctx context.Context) { svc.recordActivity(ctx, s.ID) }
	record(ctx)
	stop := periodic.Start(ctx, min(activityInterval, s.Lifecycle.Timeout/3+time.Millisecond), record)
	return func() {
		stop()
		record(ctx)
	}
}

// recordActivity restarts a sandbox's idle timer. A failure is only logged, since the next call may
// succeed.
func (svc *Service) recordActivity(ctx context.Context, id sandbox.ID) {
	bounded, cancel := context.WithTimeout(ctx, activityInterval)
	defer cancel()
	err := svc.DB.UpdateShared(bounded, func(tx *store.Tx) error { return sandboxdb.ExtendExpiry(bounded, tx, id, tx.Now) })
	if err != nil && ctx.Err() == nil {
		svc.Log.WarnContext(ctx, "failed to record sandbox activity",
			slog.String("sandbox_id", string(id)), slog.String("error", err.Error()))
	}
}
