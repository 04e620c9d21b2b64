package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// compareSnapshots holds a host's snapshots against the rows: one that it lost
// has failed, and one that is in no book is a stranger.
func (rc *Reconciler) compareSnapshots(ctx context.Context, f host.Facts, client hostpb.HostServiceClient) (strangers []string, err error) {
	var rows []sandbox.Snapshot
	var now time.Time
	err = rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		rows, err = sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{HostID: f.ID, States: masterdb.ListedSnapshotStates, Limit: masterdb.ListLimit})
		return err
	})
	if err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	answer, err := client.ListSnapshots(bounded, &hostpb.ListSnapshotsRequest{})
	if err != nil {
		return nil, hostconn.Error(ctx, err, f.ID)
	}
	there := map[string]bool{}
	for _, k := range answer.GetSnapshots() {
		there[k.GetSnapshotId()] = true
	}
	var errs []error
	for _, n := range rows {
		if n.State == sandbox.SnapReady && !there[string(n.ID)] {
			errs = append(errs, rc.lostSnapshot(ctx, n))
		}
		// What failed may be there after all: its answer was lost. It goes.
		if n.State != sandbox.SnapFailed || now.Sub(n.ChangedAt) < rc.Timings.OrphanGrace {
			delete(there, string(n.ID))
		}
	}
	for id := range there {
		strangers = append(strangers, id)
	}
	return strangers, errors.Join(errs...)
}

func (rc *Reconciler) lostSnapshot(ctx context.Context, n sandbox.Snapshot) error {
	rc.Log.WarnContext(ctx, "snapshot is lost", slog.String("snapshot_id", string(n.ID)), slog.String("host_id", string(n.HostID)))
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := sandboxdb.GetSnapshot(ctx, tx, n.ID)
		if err != nil || now.State != sandbox.SnapReady {
			return err
		}
		now.Error = lifecycle.ReasonLost
		_, err = sandboxdb.MoveSnapshot(ctx, tx, now, sandbox.OnSnapFailed)
		return err
	})
}

// removeStrangeSnapshot removes a snapshot that no row knows, once it was seen
// for long.
func (rc *Reconciler) removeStrangeSnapshot(ctx context.Context, f host.Facts, id string) error {
	key := string(f.ID) + "/" + id
	if rc.seen[key].IsZero() {
		rc.seen[key] = time.Now()
	}
	if time.Since(rc.seen[key]) < rc.Timings.OrphanGrace {
		return nil
	}
	rc.Log.WarnContext(ctx, "snapshot in no book is removed", slog.String("snapshot_id", id), slog.String("host_id", string(f.ID)))
	client, err := rc.Hosts.Client(f)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	_, err = client.DeleteSnapshot(bounded, &hostpb.DeleteSnapshotRequest{SnapshotId: id})
	if err = hostconn.Error(ctx, err, f.ID); err != nil {
		return err
	}
	delete(rc.seen, key)
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(ctx, tx, audit.ActionOrphanRemove, id, "host", string(f.ID))
	})
}
