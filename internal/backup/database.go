package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// findDatabase prepares the copy of this machine's SQLite database, if it has one.
func (c *creator) findDatabase() (err error) {
	file, ok := strings.CutPrefix(c.Config.Database.DSN.Reveal(), "sqlite:")
	if !ok {
		c.omit("the MySQL database: dump it now, for example with mariadb-dump --single-transaction")
		return nil
	}
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		c.omit("a database, because there is none at %s: back up the master's machine after this one", file)
		return nil
	}
	c.manifest.Database, c.database = true, file
	c.scratch, err = os.MkdirTemp(c.Config.DataDir, ".backup-")
	return err
}

func (c *creator) databaseCopy() string { return filepath.Join(c.scratch, databaseName) }

func (c *creator) copyDatabase() error {
	if !c.manifest.Database {
		return nil
	}
	if err := errors.Join(ignore.NotExist(os.Remove(c.databaseCopy())), store.CopySQLite(c.ctx, c.database, c.databaseCopy())); err != nil {
		return fmt.Errorf("copy the database: %w", err)
	}
	return nil
}

// inCopy runs a transaction on the copy of the database.
func (c *creator) inCopy(fn func(tx *store.Tx) error) error {
	db, err := store.Open(c.ctx, store.Options{DSN: "sqlite:" + c.databaseCopy()})
	if err != nil {
		return err
	}
	if err := errors.Join(db.Update(c.ctx, fn), db.Close()); err != nil {
		return err
	}
	if exists(c.databaseCopy() + "-wal") { // SQLite does not report a failure of its last checkpoint
		return fault.New(fault.DiskFull, "the copy of the database in %s could not be completed", c.Config.DataDir)
	}
	return nil
}

func (c *creator) readRows() (r rows, err error) {
	if !c.manifest.Database || !savedstate.IsDir(c.local(sandboxesDir)) {
		return r, nil
	}
	err = c.inCopy(func(tx *store.Tx) (err error) {
		r, err = rowsOf(c.ctx, tx, host.ID(c.manifest.NodeID))
		return err
	})
	if errors.Is(err, fault.SchemaUnknown) {
		return rows{foreign: true}, nil
	}
	return r, err
}

func rowsOf(ctx context.Context, tx *store.Tx, on host.ID) (rows, error) {
	r := rows{read: true, sandboxes: map[string]sandbox.Sandbox{}, snapshots: map[string]sandbox.SnapshotState{}}
	sandboxes, sandboxesErr := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: on, Limit: math.MaxInt32, States: []sandbox.State{
		sandbox.Starting, sandbox.Running, sandbox.Pausing, sandbox.Paused, sandbox.Resuming, sandbox.RollingBack, sandbox.Terminating,
	}})
	for _, s := range sandboxes {
		r.sandboxes[string(s.ID)] = s
	}
	snapshots, snapshotsErr := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{HostID: on, Limit: math.MaxInt32, States: []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapReady}})
	for _, n := range snapshots {
		r.snapshots[string(n.ID)] = n.State
	}
	volumes, volumesErr := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: on, State: sandbox.VolumeReady})
	for _, v := range volumes {
		r.volumes = append(r.volumes, string(v.ID))
	}
	return r, errors.Join(sandboxesErr, snapshotsErr, volumesErr)
}

// holdDatabase completes the copy of the database, adds it to m, and removes its name.
func (c *creator) holdDatabase(m *moment) (err error) {
	if !c.manifest.Database {
		return nil
	}
	if len(m.awake) > 0 {
		err = c.inCopy(func(tx *store.Tx) error {
			for _, b := range m.awake {
				if err := markAsleep(c.ctx, tx, m.rows.sandboxes[b.ID], b); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return errors.Join(err, c.pool.hold(m.files, databaseName, c.databaseCopy()), os.RemoveAll(c.scratch))
}

// markAsleep gives an awake sandbox the row of an idle pause, so that the first call after a restore wakes it.
// The generation stays, because the database may also be restored beside a host that still runs the sandbox.
func markAsleep(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, b *box) (err error) {
	l := &s.Lifecycle
	if s.State == sandbox.RollingBack {
		on := sandbox.OnRollbackFailed
		if b.completed() >= int64(l.Generation) && b.Failed == nil {
			on, l.Snapshot = sandbox.OnRolledBack, l.Pending.Snapshot
		}
		if s, err = sandboxdb.MoveSandbox(ctx, tx, s, on); err != nil {
			return err
		}
	}
	s.Reason = ""
	s.BeginPause(sandbox.CauseIdle, false, tx.Now)
	if s, err = sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnPauseRequested); err != nil {
		return err
	}
	// It stays idle even without memory, as after a rollback to a snapshot of files: it started from these files too.
	s = s.Apply(sandbox.Result{On: sandbox.OnPaused, Generation: sandbox.Generation(b.completed()), SavedBytes: b.state.Bytes, WithMemory: true}, tx.Now)
	l.WithMemory = b.state.WithMemory
	_, err = sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnPaused)
	return err
}
