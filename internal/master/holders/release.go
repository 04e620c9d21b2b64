package holders

import (
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// ReleaseHost detaches the objects that have a durable copy from a host that is being removed, and returns them. A
// volume with an outdated copy is lost until its user restores it. The items name their tenants by ID.
func (svc *Service) ReleaseHost(ctx context.Context, tx *store.Tx, id host.ID) (kept []client.HostItem, _ error) {
	keep := func(c sandbox.Copy, item client.HostItem) {
		if c.Manifest != "" {
			item.Kind = string(c.Kind)
			item.ID = c.ID
			item.Tenant = c.Tenant
			item.Durable = copies.View(c)
			kept = append(kept, item)
		}
	}
	sandboxes, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: id, States: masterdb.LiveStates, Limit: sandboxdb.NoLimit})
	if err != nil {
		return nil, err
	}
	for _, s := range sandboxes {
		if err := sandboxdb.NoteHostLost(ctx, tx, s); err != nil {
			return nil, err
		}
		c, err := svc.ReleaseSandbox(ctx, tx, s)
		if err != nil {
			return nil, err
		}
		keep(c, client.HostItem{State: string(sandbox.Paused), SizeBytes: c.Bytes})
	}
	snapshots, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
		HostID: id, States: []sandbox.SnapshotState{sandbox.SnapReady}, Limit: sandboxdb.NoLimit,
	})
	if err != nil {
		return nil, err
	}
	for _, n := range snapshots {
		c, err := ReleaseSnapshot(ctx, tx, n)
		if err != nil {
			return nil, err
		}
		keep(c, client.HostItem{Name: n.Name, SizeBytes: n.Bytes})
	}
	volumes, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: id, State: sandbox.VolumeReady})
	for _, v := range volumes {
		c, err := ReleaseVolume(ctx, tx, v)
		if err != nil {
			return nil, err
		}
		keep(c, client.HostItem{Name: v.Name, SizeBytes: v.Bytes})
	}
	return kept, err
}

// lockedCopy returns an object's copy. No upload can replace it until tx ends.
func lockedCopy(ctx context.Context, tx *store.Tx, o sandbox.Object) (sandbox.Copy, error) {
	if err := durabledb.Lock(ctx, tx, o); err != nil {
		return sandbox.Copy{}, err
	}
	return durabledb.Get(ctx, tx, o.ID)
}

// ReleaseSandbox handles a sandbox that its host has lost. It leaves the sandbox paused on no host, and returns its
// copy. If the returned copy has no manifest, there was none, and nothing has changed.
func (svc *Service) ReleaseSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Copy, error) {
	c, err := lockedCopy(ctx, tx, s.Object())
	if err != nil || c.Manifest == "" || s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return sandbox.Copy{}, err
	}
	// The old host reaches this generation if it returns and pauses the sandbox for its quarantine.
	if err := advance(ctx, tx, &s); err != nil {
		return c, err
	}
	l := &s.Lifecycle
	if err := leaveBehind(ctx, tx, s.Object(), s.HostID, int64(l.Generation)); err != nil {
		return c, err
	}
	was := s
	s.Detach(c)
	if _, err := sandboxdb.FinishTransition(ctx, tx, s, sandbox.OnHostLost, was); err != nil {
		return c, err
	}
	return c, svc.Routing.Enqueue(ctx, tx, s.ID)
}

// ReleaseSnapshot leaves a ready snapshot that its host has lost on no host, and returns its copy. Without a copy,
// nothing changes.
func ReleaseSnapshot(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) (sandbox.Copy, error) {
	c, err := lockedCopy(ctx, tx, n.Object())
	if err != nil || c.Manifest == "" {
		return c, err
	}
	return c, moveSnapshot(ctx, tx, n, "")
}

// ReleaseVolume leaves a ready volume that its host has lost on no host if its copy is current, and
// otherwise marks it as lost.
func ReleaseVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume) (sandbox.Copy, error) {
	c, err := lockedCopy(ctx, tx, v.Object())
	switch {
	case err != nil:
	case c.Current:
		_, err = MoveVolume(ctx, tx, v, "", tx.Now.UnixMicro())
	default:
		_, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeHostRemoved)
	}
	return c, err
}

// RestoreVolume makes the outdated copy of a lost volume its latest state.
func RestoreVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume) (sandbox.Volume, error) {
	c, err := durabledb.Get(ctx, tx, v.ID)
	switch {
	case err != nil:
		return v, err
	case v.State == sandbox.VolumeReady && v.HostID == "":
		return v, nil // The request was repeated.
	case v.State != sandbox.VolumeLost:
		return v, &fault.Error{
			Code: fault.StateConflict, Message: "volume " + v.Name + " is not lost",
			Remedy: "mount it as it is; only a LOST volume can return to an earlier state",
		}
	case c.Manifest == "":
		return v, fault.New(fault.VolumeLost, "volume %s has no durable copy", v.Name)
	case v.Holder != "":
		return v, v.CheckFree()
	}
	if v, err = MoveVolume(ctx, tx, v, "", tx.Now.UnixMicro()); err != nil {
		return v, err
	}
	if err := durabledb.WaiveNewer(ctx, tx, c.ID); err != nil {
		return v, err
	}
	writer, err := durabledb.LastWriter(ctx, tx, v.Object())
	if err != nil {
		return v, err
	}
	if err := durabledb.Stamp(ctx, tx, c.ID, writer, sandbox.AnyGeneration); err != nil {
		return v, err
	}
	return v, audit.Record(ctx, tx, audit.ActionVolumeRestore, v.Name, "as_of", httpapi.Timestamp(c.AsOf))
}
