package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// SetSize writes a sandbox's CPU and memory. It returns fault.VersionConflict if s is stale.
//
// Growth starts a new interval of usage. A smaller size undoes a resize that the host rejected, so it
// applies to all of the open interval.
func SetSize(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, size host.Resources) (sandbox.Sandbox, error) {
	next := s
	next.Resources = size
	split := s.Resources.Fits(size) && !s.RunningSince.IsZero() && tx.Now.After(s.RunningSince)
	if split {
		next.RunningSince = tx.Now
	}
	next, err := updateWithEvent(ctx, tx, next, updatedEvent(s, "resized"), `milli_cpu = ?, mem_bytes = ?, running_since_us = ?`,
		size.MilliCPU, size.MemBytes, micros(next.RunningSince))
	if err == nil {
		err = recordChange(ctx, tx, s, next)
	}
	if err == nil && split {
		err = closeInterval(ctx, tx, s, sandbox.Paused) // The interval of usage ends as if the sandbox had stopped.
	}
	return next, err
}

// SetSnapshotRequest writes the stored request of a snapshot. The caller changes its state in the same
// transaction, which checks the version.
func SetSnapshotRequest(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) error {
	_, err := tx.Exec(ctx, `UPDATE snapshot`+tx.ByKey("snapshot")+` SET request = ? WHERE id = ?`, store.NotNull(n.Request), string(n.ID))
	return err
}
