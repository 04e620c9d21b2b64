package hosts

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

var heldSnapshotStates = []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapReady}

// contents returns the sandboxes of a host, and the snapshots and volumes whose data it has. The items name their
// tenants by ID.
func contents(ctx context.Context, tx *store.Tx, id host.ID) ([]client.HostItem, error) {
	sandboxes, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{HostID: id, States: masterdb.LiveStates, Limit: sandboxdb.NoLimit})
	if err != nil {
		return nil, err
	}
	snapshots, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
		HostID: id, States: heldSnapshotStates, Limit: sandboxdb.NoLimit,
	})
	if err != nil {
		return nil, err
	}
	volumes, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: id, State: sandbox.VolumeReady})
	items := []client.HostItem{}
	for _, s := range sandboxes {
		items = append(items, sandboxItem(s))
	}
	for _, n := range snapshots {
		items = append(items, client.HostItem{
			Kind: client.HostItemSnapshot, ID: string(n.ID), Name: n.Name, Tenant: n.Tenant, SizeBytes: n.Bytes,
		})
	}
	for _, v := range volumes {
		items = append(items, client.HostItem{
			Kind: client.HostItemVolume, ID: string(v.ID), Name: v.Name, Tenant: v.Tenant, SizeBytes: v.Bytes,
		})
	}
	return items, err
}

func sandboxItem(s sandbox.Sandbox) client.HostItem {
	return client.HostItem{
		Kind: client.HostItemSandbox, ID: string(s.ID), Tenant: s.Tenant, State: string(s.State), SizeBytes: s.Lifecycle.SavedBytes,
	}
}

// drainView returns the progress of a host's drain.
func (svc *Service) drainView(ctx context.Context, tx *store.Tx, f host.Record) (*client.HostDrain, error) {
	d := f.Settings.Drain
	view := &client.HostDrain{
		NodeID: string(f.ID), Force: d.Force, Quarantined: f.Settings.Quarantined,
		DeadlineAt: httpapi.OptionalTimestamp(d.Deadline), RequestedAt: httpapi.OptionalTimestamp(d.RequestedAt),
	}
	items, err := contents(ctx, tx, f.ID)
	for _, item := range items {
		switch item.Kind {
		case client.HostItemSnapshot:
			view.Snapshots++
		case client.HostItemVolume:
			view.Volumes++
		default:
			view.Remaining++
			if view.Remaining <= drainListed {
				view.Sandboxes = append(view.Sandboxes, item.ID)
			}
		}
	}
	var stranded []client.HostItem
	if err == nil && d.Requested() {
		stranded, err = svc.strandedByDrain(ctx, tx, f)
		view.Stranded = len(stranded)
		view.StrandedSandboxes = stranded[:min(len(stranded), drainListed)]
	}
	left := len(items) + view.Quarantined + view.Stranded
	if err == nil && d.Move {
		if view.Move, err = moveView(ctx, tx, f, items); err == nil {
			// This includes the sandboxes that have left, but do not run yet.
			left += view.Move.Pending
			blocked := slices.Concat(view.Move.Blocked, view.StrandedSandboxes)
			view.Move.Blocked = blocked[:min(len(blocked), drainListed)]
		}
	}
	state := d.State(tx.Now, left)
	if state == host.Ending && view.Remaining == 0 {
		state = host.Overdue // A forced drain deletes only sandboxes, so it will not finish by itself.
	}
	view.State = string(state)
	return view, err
}
