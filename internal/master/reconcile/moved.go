package reconcile

import (
	"cmp"
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// spareIDs returns the objects that a host may have without holding them. They are not orphans, because
// stategc.Collector removes them.
func spareIDs(ctx context.Context, tx *store.Tx, on host.ID) (map[string]bool, error) {
	spares, err := durabledb.Spares(ctx, tx, on)
	ids := make(map[string]bool, len(spares))
	for _, p := range spares {
		ids[p.ID] = true
	}
	return ids, err
}

// distrustCopy outdates the copy of an object if an orphan may be a later state of it, as after the restore
// of a database from before a move.
func (rc *Reconciler) distrustCopy(ctx context.Context, f host.Record, o orphan) error {
	if o.Kind == client.HostItemSnapshot {
		return nil
	}
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		c, err := durabledb.Get(ctx, tx, o.ID)
		if err != nil || !c.Current {
			return err
		}
		if spares, err := spareIDs(ctx, tx, f.ID); err != nil || spares[o.ID] {
			return err
		}
		if c.Kind == sandbox.KindVolume {
			if v, err := sandboxdb.GetVolume(ctx, tx, c.Tenant, c.Name); err != nil || v.HostID != "" {
				return err
			}
		}
		return holders.OutdateIfLater(ctx, tx, o.ID, holders.Found{Version: o.version})
	})
}

// reconcileListedHosts corrects the rows that place an orphan or its volumes on other hosts. After a restore
// they may be from before a move, and would make the only copy look like a duplicate.
func (rc *Reconciler) reconcileListedHosts(ctx context.Context, at host.ID, o orphan) error {
	listed, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (map[host.ID]bool, error) { return listedHosts(ctx, tx, o) })
	if err != nil {
		return err
	}
	for id := range listed {
		if id == "" || id == at {
			continue
		}
		f, err := rc.DB.Host(ctx, id)
		if err == nil {
			_, err = rc.reconcileHost(ctx, f)
		}
		if err != nil {
			return &fault.Error{
				Code: fault.StateConflict,
				Message: fmt.Sprintf("the database lists %s or its volume on another host, %s, which cannot be checked (%v)",
					o.ID, id, err),
				Remedy: "keep the quarantined item, and retry when that host is back or removed; " +
					"if it is this machine, restore its cubelet.node_id",
			}
		}
	}
	return nil
}

func listedHosts(ctx context.Context, tx *store.Tx, o orphan) (map[host.ID]bool, error) {
	hosts, volumes := map[host.ID]bool{}, []string{o.ID}
	switch o.Kind {
	case client.HostItemSnapshot:
		n, err := sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(o.ID))
		if n.State == sandbox.SnapReady {
			hosts[n.HostID] = true
		}
		return hosts, ignore.Error(err, fault.SnapshotNotFound)
	case client.HostItemSandbox:
		s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID))
		if ignore.Error(err, fault.SandboxNotFound) != nil {
			return nil, err
		}
		volumes = o.sandbox.GetVolumeIds()
		if s.State != sandbox.Terminated {
			hosts[s.HostID] = true
		}
	}
	for _, id := range volumes {
		rows, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{ID: sandbox.VolumeID(id), State: sandbox.VolumeReady})
		if err != nil {
			return nil, err
		}
		for _, v := range rows {
			hosts[v.HostID] = true
		}
	}
	return hosts, nil
}

// checkNotOlder keeps an orphan from replacing a later state that is intact in the object store.
func checkNotOlder(ctx context.Context, tx *store.Tx, o orphan) error {
	c, err := durabledb.Get(ctx, tx, o.ID)
	if err != nil || c.Kind == sandbox.KindSnapshot || c.Damage != "" || o.version >= int64(c.HostGeneration) {
		return err
	}
	return &fault.Error{
		Code: fault.StateConflict, Message: "the object store or another host has a later state of " + c.String(),
		Remedy: "run `paddock recover`, and delete the quarantined item",
	}
}

// reclaimVolume points a volume's row, if it has one, at the data on a host. It refuses a volume that has
// continued from its durable copy. holder is the sandbox that is recovered with it, if any.
func reclaimVolume(ctx context.Context, tx *store.Tx, at host.ID, id string, holder sandbox.ID) (v sandbox.Volume, found bool, err error) {
	rows, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{ID: sandbox.VolumeID(id)})
	if err != nil || len(rows) == 0 {
		return v, false, err
	}
	if v = rows[0]; v.HostID == at {
		return v, true, nil
	}
	c, err := durabledb.Get(ctx, tx, id)
	if err != nil || c.Manifest == "" && v.State != sandbox.VolumeLost {
		return v, false, err
	}
	spares, err := spareIDs(ctx, tx, at)
	untouched := v.HostID == "" && holder != "" && v.Holder == holder
	if err != nil || !untouched && (spares[id] || v.State != sandbox.VolumeLost && v.HostID != "") {
		return v, true, cmp.Or[error](err, &fault.Error{
			Code: fault.StateConflict, Message: "volume " + v.Name + " has continued from its durable copy",
			Remedy: "delete the quarantined item",
		})
	}
	if err := durabledb.ForgetSpare(ctx, tx, id, at); err != nil {
		return v, true, err
	}
	if err := durabledb.Stamp(ctx, tx, id, c.Writer, sandbox.NoGeneration); err != nil { // The host's data may differ.
		return v, true, err
	}
	if err := durabledb.AcceptOlder(ctx, tx, id); err != nil {
		return v, true, err
	}
	v.HostID = at
	v, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeMoved)
	return v, true, err
}

// reclaimSandbox makes the data on the host of a recovered sandbox its latest state.
func reclaimSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, volumeIDs []string) error {
	for _, id := range volumeIDs {
		if _, _, err := reclaimVolume(ctx, tx, s.HostID, id, s.ID); err != nil {
			return err
		}
	}
	if err := durabledb.ForgetSpare(ctx, tx, string(s.ID), s.HostID); err != nil {
		return err
	}
	return durabledb.Outdate(ctx, tx, s.ID)
}
