// Package masterdb wraps the store with the reads and the conflict retry that
// several parts of the master use.
package masterdb

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// updateTries bounds how often a transaction that met a changed row decides
// again.
const updateTries = 20

// ListLimit bounds a query that is not paged.
const ListLimit = 10_000

// ListedSnapshotStates are the states of snapshots that are listed.
var ListedSnapshotStates = []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapReady, sandbox.SnapFailed, sandbox.SnapDeleting}

const (
	// How long it is waited between two looks at what somebody else makes.
	MinPollInterval = 5 * time.Millisecond
	MaxPollInterval = time.Second
)

// ErrNewSubmission says that no earlier batch had this request id.
var ErrNewSubmission = errors.New("the first of its id")

// LiveStates are the states of sandboxes that have not terminated.
var LiveStates = []sandbox.State{sandbox.Allocating, sandbox.Starting, sandbox.Running, sandbox.Pausing, sandbox.Paused, sandbox.Resuming, sandbox.RollingBack, sandbox.Terminating}

// DB is the database of the master.
type DB struct{ *store.Store }

// UpdateWithRetry is store.Update for transactions that read, decide and write: when
// somebody else changed a row between the two, fn reads and decides again.
func (db *DB) UpdateWithRetry(ctx context.Context, fn func(tx *store.Tx) error) error {
	for try := 1; ; try++ {
		err := db.Update(ctx, fn)
		if try == updateTries || !errors.Is(err, fault.VersionConflict) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Duration(rand.Int64N(int64(time.Millisecond) * int64(try)))):
		}
	}
}

// Sandbox reads a sandbox in a transaction of its own.
func (db *DB) Sandbox(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, err error) {
	err = db.View(ctx, func(tx *store.Tx) (err error) {
		s, err = sandboxdb.GetSandbox(ctx, tx, id)
		return err
	})
	return s, err
}

// ReadySnapshot returns a snapshot that can be begun with.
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
func (db *DB) Snapshot(ctx context.Context, id sandbox.SnapshotID) (n sandbox.Snapshot, err error) {
	err = db.View(ctx, func(tx *store.Tx) (err error) {
		n, err = sandboxdb.GetSnapshot(ctx, tx, id)
		return err
	})
	return n, err
}

// Host reads a host in a transaction of its own.
func (db *DB) Host(ctx context.Context, id host.ID) (f host.Facts, err error) {
	err = db.View(ctx, func(tx *store.Tx) (err error) {
		f, err = sandboxdb.GetHost(ctx, tx, id)
		return err
	})
	return f, err
}

// Job reads a template job in a transaction of its own.
func (db *DB) Job(ctx context.Context, id template.JobID) (j template.Job, err error) {
	err = db.View(ctx, func(tx *store.Tx) (err error) {
		j, err = templatedb.GetJob(ctx, tx, id)
		return err
	})
	return j, err
}
