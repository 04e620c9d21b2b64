package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/durable"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// reconcileHosts compares each responsive host with the rows. A host that does not respond proves
// nothing.
func (rc *Reconciler) reconcileHosts(ctx context.Context) error {
	var list []host.Record
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		list, err = sandboxdb.ListHosts(ctx, tx)
		return err
	})
	if err != nil {
		return err
	}
	orphans, failures := make([][]orphan, len(list)), make([]error, len(list))
	hostconn.Each(list, hostconn.MaxParallelCalls, func(i int, f host.Record) {
		if host.HealthOf(f, now, rc.HostStaleAfter) != host.Unknown {
			orphans[i], failures[i] = rc.reconcileHost(ctx, f)
			failures[i] = errors.Join(failures[i], ignore.Error(rc.ReconcileArtifacts(ctx, f), fault.TemplateInUse)) // by an orphan
		}
	})
	errs := []error{errors.Join(failures...), rc.Hosts.Prune(list)}
	present := map[string]bool{}
	for i, f := range list {
		for _, o := range orphans[i] {
			present[o.key(f)] = true
			errs = append(errs, rc.distrustCopy(ctx, f, o), rc.handleOrphan(ctx, f, o))
		}
	}
	maps.DeleteFunc(rc.seen, func(key string, _ *sighting) bool { return !present[key] })
	return errors.Join(errs...)
}

// reconcileHost corrects the rows of one host's sandboxes, snapshots and volumes, and returns its
// orphans.
func (rc *Reconciler) reconcileHost(ctx context.Context, f host.Record) ([]orphan, error) {
	// Read the rows first. A sandbox that starts between the two reads then looks like an orphan,
	// which has a grace period; in the other order it would look lost.
	var rows []sandbox.Sandbox
	var volumes []sandbox.Volume
	var copies map[string]sandbox.Copy
	var spares map[string]bool
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		if volumes, err = sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: f.ID}); err != nil {
			return err
		}
		if copies, err = durable.Copies(ctx, tx, volumes); err != nil {
			return err
		}
		if spares, err = spareIDs(ctx, tx, f.ID); err != nil {
			return err
		}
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
	var orphans []orphan
	for _, id := range slices.Sorted(maps.Keys(onHost)) {
		s := onHost[id]
		state := strings.ToLower(strings.TrimPrefix(s.GetState().String(), "SANDBOX_STATE_"))
		orphans = append(orphans, orphan{HostItem: client.HostItem{Kind: client.HostItemSandbox, ID: id, State: state, SizeBytes: s.GetKeptBytes()}, sandbox: s, version: s.GetGeneration()})
	}
	ofSnapshots, snapshotsErr := rc.reconcileSnapshots(ctx, f)
	ofVolumes, volumesErr := rc.reconcileVolumes(ctx, volumes, copies, resp.GetVolumes())
	// classify reads the spares again, but would miss those that were removed after the host's list.
	orphans, err = rc.classify(ctx, f, slices.DeleteFunc(slices.Concat(orphans, ofSnapshots, ofVolumes), func(o orphan) bool { return spares[o.ID] }))
	if err = errors.Join(err, snapshotsErr, volumesErr); err == nil {
		err = rc.countQuarantined(ctx, f, len(quarantined(orphans)))
	}
	return orphans, errors.Join(append(errs, err)...)
}

// reconcileVolumes releases the volumes that the host lacks, or has in an older state than their copy, and
// returns the orphans. The rows and copies were read before the host's list.
func (rc *Reconciler) reconcileVolumes(ctx context.Context, rows []sandbox.Volume, copies map[string]sandbox.Copy, list *hostpb.VolumeList) (orphans []orphan, err error) {
	if list == nil {
		return nil, nil
	}
	sizes := list.GetSizes()
	for _, v := range rows {
		version, known := list.GetVersions()[string(v.ID)]
		older := known && v.Holder == "" && version < int64(copies[string(v.ID)].HostGeneration)
		if _, stored := sizes[string(v.ID)]; (!stored || older) && v.State == sandbox.VolumeReady {
			failure := rc.DB.Update(ctx, func(tx *store.Tx) error {
				_, err := durable.ReleaseVolume(ctx, tx, v)
				return err
			})
			err = errors.Join(err, ignore.Error(failure, fault.VersionConflict)) // it was deleted meanwhile
		}
		delete(sizes, string(v.ID))
	}
	for _, id := range slices.Sorted(maps.Keys(sizes)) {
		orphans = append(orphans, orphan{HostItem: client.HostItem{Kind: client.HostItemVolume, ID: id, SizeBytes: sizes[id]}, version: durable.VolumeVersion(list, id)})
	}
	return orphans, err
}
