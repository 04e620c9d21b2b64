package sandboxdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// mergeInterval moves the previous interval of an idle sandbox up to the one that ends now, and joins them,
// if both are in the same hour. The sum of each hour stays exact, without a row for each wake-up.
func mergeInterval(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (merged bool, err error) {
	previous := s.Lifecycle.Pending.UsageUS
	if !s.Idle() || previous == 0 {
		return false, nil
	}
	err = tx.Apart(func() error {
		n, err := tx.Exec(ctx, `UPDATE usage_interval`+tx.ByKey("usage_interval")+` SET started_us = started_us + ?, ended_us = ?
			WHERE ended_us = ? AND sandbox_id = ? AND started_us >= ? AND milli_cpu = ? AND mem_bytes = ?`,
			s.RunningSince.UnixMicro()-previous, tx.Now.UnixMicro(), previous, string(s.ID),
			tx.Now.Truncate(time.Hour).UnixMicro(), s.Resources.MilliCPU, s.Resources.MemBytes)
		merged = n > 0
		return err
	})
	return merged, err
}
