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
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// scope is the part of a host that is compared.
type scope struct {
	all       bool     // It covers all of the host's sandboxes.
	sandboxes []string // otherwise
	storage   bool     // its snapshots and volumes
}

// reconcileHost corrects the rows of one host's sandboxes, snapshots and volumes, and returns its
// orphans.
func (rc *Reconciler) reconcileHost(ctx context.Context, f host.Record) ([]orphan, error) {
	orphans, _, err := rc.compare(ctx, f, scope{all: true, storage: true})
	return orphans, err
}

func (s scope) rows(ctx context.Context, tx *store.Tx, on host.ID) ([]sandbox.Sandbox, error) {
	if s.all {
		return sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: on, States: masterdb.LiveStates, Limit: sandboxdb.NoLimit})
	}
	ids := make([]sandbox.ID, len(s.sandboxes))
	for i, id := range s.sandboxes {
		ids[i] = sandbox.ID(id)
	}
	rows, err := sandboxdb.GetSandboxes(ctx, tx, ids)
	return slices.DeleteFunc(slices.Collect(maps.Values(rows)), func(r sandbox.Sandbox) bool {
		return r.HostID != on || r.State == sandbox.Terminated
	}), err
}

// compare checks the objects in a scope against their host, and returns the orphans. It also returns about how many
// rows it has read.
func (rc *Reconciler) compare(ctx context.Context, f host.Record, s scope) (_ []orphan, read int, _ error) {
	// Read the rows first. A sandbox that starts between the two reads then looks like an orphan,
	// which has a grace period; in the other order it would look lost.
	var rows []sandbox.Sandbox
	var volumes []sandbox.Volume
	var stored map[string]sandbox.Copy
	var spares map[string]bool
	var now time.Time
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		if rows, err = s.rows(ctx, tx, f.ID); err != nil || !s.storage {
			return err
		}
		if volumes, err = sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: f.ID}); err != nil {
			return err
		}
		if stored, err = copies.Of(ctx, tx, volumes); err != nil {
			return err
		}
		spares, err = spareIDs(ctx, tx, f.ID)
		return err
	})
	if err != nil {
		return nil, 0, err
	}
	req := &hostpb.ListSandboxesRequest{}
	if !s.all {
		req.Filter = &hostpb.SandboxFilter{SandboxIds: s.sandboxes, Volumes: s.storage}
	}
	resp, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.ListSandboxes, req)
	if err != nil {
		return nil, len(rows), err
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
		orphans = append(orphans, orphan{
			HostItem: client.HostItem{
				Kind: client.HostItemSandbox, ID: id, State: state, SizeBytes: s.GetKeptBytes(),
			}, sandbox: s, version: s.GetGeneration(),
		})
	}
	read = len(rows) + len(volumes)
	var snapshotsErr, volumesErr error
	if s.storage {
		var ofSnapshots, ofVolumes []orphan
		var snapshots int
		ofSnapshots, snapshots, snapshotsErr = rc.reconcileSnapshots(ctx, f)
		ofVolumes, volumesErr = rc.reconcileVolumes(ctx, volumes, stored, resp.GetVolumes())
		orphans = slices.Concat(orphans, ofSnapshots, ofVolumes)
		read += snapshots
	}
	// classify reads the spares again, but would miss those that were removed after the host's list.
	orphans, err = rc.classify(ctx, f, slices.DeleteFunc(orphans, func(o orphan) bool { return spares[o.ID] }))
	if err = errors.Join(err, snapshotsErr, volumesErr); err == nil && s.all {
		err = rc.countQuarantined(ctx, f, len(quarantined(orphans)))
	}
	return orphans, read, errors.Join(append(errs, err)...)
}

// reconcileVolumes releases the volumes that the host lacks, or has in an older state than their copy, and
// returns the orphans. The rows and copies were read before the host's list.
func (rc *Reconciler) reconcileVolumes(
	ctx context.Context, rows []sandbox.Volume, stored map[string]sandbox.Copy, list *hostpb.VolumeList,
) (orphans []orphan, err error) {
	if list == nil {
		return nil, nil
	}
	sizes := list.GetSizes()
	for _, v := range rows {
		version, known := list.GetVersions()[string(v.ID)]
		older := known && v.Holder == "" && version < int64(stored[string(v.ID)].HostGeneration)
		if _, stored := sizes[string(v.ID)]; (!stored || older) && v.State == sandbox.VolumeReady {
			failure := rc.DB.Update(ctx, func(tx *store.Tx) error {
				_, err := holders.ReleaseVolume(ctx, tx, v)
				return err
			})
			err = errors.Join(err, ignore.Error(failure, fault.VersionConflict)) // It was deleted meanwhile.
		}
		delete(sizes, string(v.ID))
	}
	for _, id := range slices.Sorted(maps.Keys(sizes)) {
		orphans = append(orphans, orphan{
			HostItem: client.HostItem{Kind: client.HostItemVolume, ID: id, SizeBytes: sizes[id]}, version: holders.VolumeVersion(list, id),
		})
	}
	return orphans, err
}
