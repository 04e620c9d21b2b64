package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// reconcileSnapshots marks snapshots that the host lost as failed, unless they are durable, and returns the orphans
// and the number of rows.
func (rc *Reconciler) reconcileSnapshots(ctx context.Context, f host.Record) (orphans []orphan, read int, err error) {
	var rows []sandbox.Snapshot
	var now time.Time
	var spares map[string]bool
	err = rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		if spares, err = spareIDs(ctx, tx, f.ID); err != nil {
			return err
		}
		rows, err = sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
			HostID: f.ID, States: masterdb.ListedSnapshotStates, Limit: sandboxdb.NoLimit,
		})
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	resp, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.ListSnapshots, &hostpb.ListSnapshotsRequest{})
	if err != nil {
		return nil, 0, err
	}
	onHost := map[string]*hostpb.Snapshot{}
	for _, k := range resp.GetSnapshots() {
		onHost[k.GetSnapshotId()] = k
	}
	var errs []error
	for _, n := range rows {
		if n.State == sandbox.SnapReady && onHost[string(n.ID)] == nil {
			errs = append(errs, rc.markSnapshotLost(ctx, n))
		}
		// It has inherited the pages of a deleted snapshot, or has moved.
		if size := onHost[string(n.ID)].GetSizeBytes(); n.State == sandbox.SnapReady && size > 0 && size != n.Bytes {
			errs = append(errs, rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return sandboxdb.SetSnapshotSize(ctx, tx, n, size) }))
		}
		// A failed snapshot exists on the host if only the response was lost. It becomes an orphan.
		if n.State != sandbox.SnapFailed || sandbox.ReadEnding(n.Error) != sandbox.CauseLost && now.Sub(n.ChangedAt) < rc.OrphanGrace {
			delete(onHost, string(n.ID))
		}
	}
	maps.DeleteFunc(onHost, func(id string, _ *hostpb.Snapshot) bool { return spares[id] })
	for _, id := range slices.Sorted(maps.Keys(onHost)) {
		orphans = append(orphans, orphan{
			HostItem: client.HostItem{Kind: client.HostItemSnapshot, ID: id, SizeBytes: onHost[id].GetSizeBytes()}, snapshot: onHost[id],
		})
	}
	return orphans, len(rows), errors.Join(errs...)
}

func (rc *Reconciler) markSnapshotLost(ctx context.Context, n sandbox.Snapshot) error {
	rc.Log.WarnContext(ctx, "a snapshot is missing from its host",
		slog.String("snapshot_id", string(n.ID)), slog.String("host_id", string(n.HostID)))
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := sandboxdb.GetSnapshot(ctx, tx, n.ID)
		if err != nil || now.Version != n.Version {
			return err
		}
		if c, err := holders.ReleaseSnapshot(ctx, tx, now); err != nil || c.Manifest != "" {
			return err
		}
		now.Error = sandbox.ReasonLost
		_, err = sandboxdb.MoveSnapshot(ctx, tx, now, sandbox.OnSnapFailed)
		return err
	})
}
