package templates

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// collectorActor is the actor of automatic deletions in the audit log.
const collectorActor = "collector"

// retentionCutoff returns the time before which a retention period must have begun to be over, or
// fault.DeletionSuspended.
//
// A master that has just started may have an old backup, in which everything seems overdue. So until a
// template center has compared the store with the database, time stands still at the last comparison.
func retentionCutoff(ctx context.Context, tx *store.Tx, started time.Time, retention time.Duration) (time.Time, error) {
	now, err := installdb.LastCompared(ctx, tx, artifact.LocationPrefix)
	if err != nil {
		return now, err
	}
	if now.IsZero() || tx.Now.Sub(now) < time.Since(started) {
		now = tx.Now
	}
	inst, err := installdb.Get(ctx, tx)
	if err != nil {
		return now, err
	}
	return inst.Cutoff(now, retention), installdb.CheckDelete(ctx, tx, "")
}
