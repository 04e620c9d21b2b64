package recovery

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// The watch for old roles lasts two sweep intervals, within these bounds. An old cloud role sweeps every second.
const (
	minWatch = 3 * time.Second
	maxWatch = time.Minute
)

// OldRoles keeps a process from starting on a database that a role of 0.3.0 or earlier still uses.
//
// Those releases do not report that they run. Their masters and cloud roles reveal themselves when they
// sweep, because they prune a marker that later releases leave alone. Their template centers reveal
// themselves by a route that they lack.
type OldRoles struct {
	Center        *roleapi.CenterClient
	SweepInterval time.Duration
	Log           *slog.Logger
}

// Refuse returns fault.OlderVersionRunning if such a role runs. It is meant for store.Options.BeforeMigrations,
// so a refused start leaves the schema as it was, and the old release keeps working and can still restart.
func (o OldRoles) Refuse(ctx context.Context, db *store.Store, appliedSteps int) error {
	if possible, err := o.mayRun(ctx, db, appliedSteps); err != nil || !possible {
		return err
	}
	watch := min(max(2*o.SweepInterval, minWatch), maxWatch)
	o.Log.InfoContext(ctx, "checking that no process of release 0.3.0 or earlier still uses the database", slog.Duration("takes", watch))
	err := db.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.PlacePruneMarker(ctx)
		return err
	})
	if err != nil {
		return err
	}
	for end := time.Now().Add(watch); ; {
		last := time.Now().After(end)
		kept, err := store.Read(ctx, db, func(tx *store.Tx) (bool, error) { return tx.HasPruneMarker(ctx) })
		if err != nil {
			return err
		}
		if !kept {
			return roleapi.RefuseOldRelease("a master or a cloud role that uses this database")
		}
		if last {
			return o.Center.CheckRelease(ctx)
		}
		if err := backoff.Sleep(ctx, outdatedPoll); err != nil {
			return err
		}
	}
}

// mayRun reports whether the database gives a reason to watch for old roles. Most starts have none.
func (o OldRoles) mayRun(ctx context.Context, db *store.Store, appliedSteps int) (bool, error) {
	if appliedSteps < installdb.StepProcesses {
		return appliedSteps > 0, nil // A database without any step is new.
	}
	// An old process cannot start on this schema. But it may have kept running while 0.4.0 or 0.5.0 migrated
	// the database, unless that upgrade was finalized.
	return store.Read(ctx, db, func(tx *store.Tx) (bool, error) {
		format, err := installdb.Format(ctx, tx)
		if err != nil || format >= installdb.Format4 {
			return false, err
		}
		kept, err := tx.HasPruneMarker(ctx)
		if err != nil || !kept {
			return true, err
		}
		processes, err := installdb.Processes(ctx, tx)
		return slices.ContainsFunc(processes, func(p installdb.Process) bool {
			return p.ID == installdb.Unreported && tx.Now.Sub(p.HeardAt) <= 4*o.SweepInterval
		}), err
	})
}
