package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sightings holds when each orphan, a sandbox or snapshot without a row, was first seen.
type sightings map[string]time.Time

// reconcileHosts compares each responsive host with the rows. A host that does not respond proves
// nothing.
func (rc *Reconciler) reconcileHosts(ctx context.Context) error {
	var list []host.Facts
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		list, err = sandboxdb.ListHosts(ctx, tx)
		return err
	})
	if err != nil {
		return err
	}
	orphans, failures := make([][]string, len(list)), make([]error, len(list))
	hostconn.Each(list, hostconn.MaxParallelCalls, func(i int, f host.Facts) {
		if host.HealthOf(f, now, rc.HostStaleAfter) != host.Unknown {
			orphans[i], failures[i] = rc.reconcileHost(ctx, f)
			failures[i] = errors.Join(failures[i], rc.ReconcileArtifacts(ctx, f))
		}
	})
	errs := []error{errors.Join(failures...), rc.Hosts.Prune(list)}
	present := map[string]bool{}
	for i, f := range list {
		for _, id := range orphans[i] {
			present[string(f.ID)+"/"+id] = true
			errs = append(errs, rc.removeOrphan(ctx, f, id))
		}
	}
	maps.DeleteFunc(rc.seen, func(key string, _ time.Time) bool { return !present[key] })
	return errors.Join(errs...)
}

// reconcileHost corrects the rows of one host's sandboxes and snapshots, and returns the IDs of
// orphans.
func (rc *Reconciler) reconcileHost(ctx context.Context, f host.Facts) ([]string, error) {
	// Read the rows first. A sandbox that starts between the two reads then looks like an orphan,
	// which has a grace period; in the other order it would look lost.
	var rows []sandbox.Sandbox
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		rows, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: f.ID, States: masterdb.LiveStates, Limit: masterdb.ListLimit})
		return err
	})
	if err != nil {
		return nil, err
	}
	resp, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.ListSandboxes, &hostpb.ListSandboxesRequest{})
	if err != nil {
		return nil, err
	}
	onHost := map[string]*hostpb.Sandbox{}
	for _, s := range resp.GetSandboxes() {
		onHost[s.GetSandboxId()] = s
	}
	var errs []error
	for _, row := range rows {
		errs = append(errs, rc.Lifecycle.ReconcileSandbox(ctx, row, onHost[string(row.ID)], now))
		delete(onHost, string(row.ID))
	}
	orphans, err := rc.reconcileSnapshots(ctx, f)
	errs = append(errs, err)
	return slices.AppendSeq(orphans, maps.Keys(onHost)), errors.Join(errs...)
}

// removeOrphan removes a sandbox or snapshot that has had no row for longer than a create may take
// to write one.
func (rc *Reconciler) removeOrphan(ctx context.Context, f host.Facts, id string) error {
	key := string(f.ID) + "/" + id
	if rc.seen[key].IsZero() {
		rc.seen[key] = time.Now()
	}
	grace := rc.OrphanGrace
	if sandbox.Trial(id) { // never has a row, and may still be running its probe
		grace = max(grace, rc.TrialGrace)
	}
	if time.Since(rc.seen[key]) < grace {
		return nil
	}
	var err error
	if strings.HasPrefix(id, sandbox.SnapshotPrefix) {
		rc.Log.WarnContext(ctx, "removing an orphaned snapshot", slog.String("snapshot_id", id), slog.String("host_id", string(f.ID)))
		_, err = hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.DeleteSnapshot, &hostpb.DeleteSnapshotRequest{SnapshotId: id})
	} else {
		rc.Log.WarnContext(ctx, "removing an orphaned sandbox", slog.String("sandbox_id", id), slog.String("host_id", string(f.ID)))
		err = rc.Lifecycle.RemoveFromHost(ctx, sandbox.ID(id), f.ID, "orphaned")
	}
	if err != nil {
		return err
	}
	delete(rc.seen, key)
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(audit.AsComponent(ctx, "reconciler"), tx, audit.ActionOrphanRemove, id, "host", string(f.ID))
	})
}
