// Package masterdb wraps the store with the reads and the conflict retry that
// several parts of the master use.
package masterdb

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// updateTries bounds the retries of a transaction after version conflicts.
const updateTries = 20

// ListLimit bounds a query that is not paged.
const ListLimit = 10_000

// ListedSnapshotStates are the states of snapshots that are listed.
var ListedSnapshotStates = []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapReady, sandbox.SnapFailed, sandbox.SnapDeleting}

const (
	// The backoff between polls of an operation that another request is running.
	MinPollInterval = 5 * time.Millisecond
	MaxPollInterval = time.Second
)

// ErrNewSubmission reports that no earlier request had the same ID.
var ErrNewSubmission = errors.New("new request id")

// LiveStates are the states of sandboxes that have not terminated.
var LiveStates = []sandbox.State{sandbox.Allocating, sandbox.Starting, sandbox.Running, sandbox.Pausing, sandbox.Paused, sandbox.Resuming, sandbox.RollingBack, sandbox.Terminating}

// DB is the database of the master.
type DB struct {
	*store.Store
	Operator tenant.Operator
}

// UpdateWithRetry is store.Update for transactions that read, decide and write. After a version
// conflict it runs fn again.
func (db *DB) UpdateWithRetry(ctx context.Context, fn func(tx *store.Tx) error) error {
	return RetryConflicts(ctx, func() error { return db.Update(ctx, fn) })
}

// RetryConflicts repeats a transaction after version conflicts.
func RetryConflicts(ctx context.Context, update func() error) error {
	for try := 1; ; try++ {
		err := update()
		if try == updateTries || !errors.Is(err, fault.VersionConflict) {
			return err
		}
		// Full jitter keeps conflicting transactions from colliding again.
		if err := backoff.Sleep(ctx, rand.N(backoff.Delay(time.Millisecond, 12*time.Millisecond, try-1))); err != nil {
			return err
		}
	}
}

// Holder returns the holder of the caller's submissions of one kind, so that each tenant has request
// IDs of its own.
func Holder(ctx context.Context, kind string) string {
	if owner := auth.PrincipalOf(ctx).Tenant; owner != tenant.OperatorOwner {
		return kind + ":" + owner
	}
	return kind
}

// Sandbox reads a sandbox outside the caller's transactions.
func (db *DB) Sandbox(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	return store.ReadShared(store.WillRead(ctx, id), db, func(tx *store.Tx) (sandbox.Sandbox, error) { return sandboxdb.GetSandbox(ctx, tx, id) })
}

// ReadySnapshot returns a snapshot if it is ready for use.
func ReadySnapshot(ctx context.Context, tx *store.Tx, id sandbox.SnapshotID) (sandbox.Snapshot, error) {
	n, err := sandboxdb.GetSnapshot(ctx, tx, id)
	if err == nil && n.State == sandbox.SnapGone {
		return n, fault.New(fault.SnapshotNotFound, "snapshot %s was deleted", id)
	}
	if err == nil && n.State != sandbox.SnapReady {
		err = fault.New(fault.SnapshotNotReady, "snapshot %s is %s", id, sandbox.Describe(n.State, n.Error))
	}
	return n, err
}

// Snapshot reads a snapshot in a transaction of its own.
func (db *DB) Snapshot(ctx context.Context, id sandbox.SnapshotID) (sandbox.Snapshot, error) {
	return store.Read(ctx, db, func(tx *store.Tx) (sandbox.Snapshot, error) { return sandboxdb.GetSnapshot(ctx, tx, id) })
}

// Host reads a host outside the caller's transactions.
func (db *DB) Host(ctx context.Context, id host.ID) (host.Record, error) {
	return store.ReadShared(store.WillRead(ctx, id), db, func(tx *store.Tx) (host.Record, error) { return sandboxdb.GetHost(ctx, tx, id) })
}

// Job reads a template job in a transaction of its own.
func (db *DB) Job(ctx context.Context, id template.JobID) (template.Job, error) {
	return store.Read(ctx, db, func(tx *store.Tx) (template.Job, error) { return templatedb.GetJob(ctx, tx, id) })
}
