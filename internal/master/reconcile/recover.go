package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// origin is what is known of an orphan's lost row.
type origin struct {
	spec.Record
	row   sandbox.Sandbox // the sandbox's row, if that remains; otherwise only its labels and its access token
	ports []int32
}

// originOf prefers an ended row to the host's record, which dates from the create. With neither, or if
// its tenant is gone, the orphan belongs to the operator.
func (rc *Reconciler) originOf(ctx context.Context, f host.Record, o orphan) (from origin, err error) {
	if o.Kind == client.HostItemVolume {
		return from, nil
	}
	stored, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.GetRecord, &hostpb.GetRecordRequest{Id: o.ID})
	if err != nil {
		return from, fmt.Errorf("the record of %s, which needs a cubelet as new as the master: %w", o.ID, err)
	}
	if len(stored.GetRecord()) > 0 && json.Unmarshal(stored.GetRecord(), &from.Record) != nil {
		from.Record = spec.Record{}
	}
	from.DropInjections() // A host does not decide which secrets it gets.
	from.row.Metadata = stored.GetMetadata()
	from.ports = stored.GetExposedPorts()
	err = rc.DB.View(ctx, func(tx *store.Tx) error {
		if s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID)); err == nil {
			from.Record = spec.SandboxRecord(s)
			from.row = s
		} else if !errors.Is(err, fault.SandboxNotFound) {
			return err
		}
		if n, err := sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(o.ID)); err == nil {
			from.Record = spec.SnapshotRecord(n)
		} else if !errors.Is(err, fault.SnapshotNotFound) {
			return err
		}
		if from.Tenant == tenant.OperatorOwner {
			return nil
		}
		t, err := tenantdb.OfOwner(ctx, tx, from.Tenant)
		if t.Deleted || errors.Is(err, fault.TenantNotFound) {
			from.Tenant = tenant.OperatorOwner
			err = nil
			from.DropInjections()
			if o.Kind == client.HostItemSandbox {
				from.Name = "" // It must not take one of the operator's names.
			}
		}
		return err
	})
	if o.Kind == client.HostItemSandbox && sandbox.CheckName(from.Name) != nil {
		from.Name = ""
	}
	from.row.Lifecycle.AccessToken = stored.GetAccessToken()
	return from, err
}

// recoverOrphan gives an orphan a row, and returns it with the volumes that it brought back.
func (rc *Reconciler) recoverOrphan(ctx context.Context, q quarantine, o orphan) (items []client.HostItem, err error) {
	for _, holder := range q.orphans {
		if slices.Contains(holder.sandbox.GetVolumeIds(), o.ID) {
			return nil, fault.New(fault.VolumeInUse, "volume %s is held by the quarantined sandbox %s, and is recovered with it",
				o.ID, holder.ID)
		}
	}
	if err := rc.reconcileListedHosts(ctx, q.host.ID, o); err != nil {
		return nil, err
	}
	from, err := rc.originOf(ctx, q.host, o)
	if err != nil {
		return nil, err
	}
	o.Tenant = from.Tenant
	o.Name = from.Name
	err = rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if err := checkNotOlder(ctx, tx, o); err != nil {
			return err
		}
		items = []client.HostItem{o.HostItem}
		switch o.Kind {
		case client.HostItemSandbox:
			volumes, err := rc.recoverSandbox(ctx, tx, q, o, from)
			if err != nil {
				return err
			}
			s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID))
			if err != nil {
				return err
			}
			items[0].Name = s.Name // A later sandbox may have it.
			items = append(items, volumes...)
		case client.HostItemSnapshot:
			err = recoverSnapshot(ctx, tx, q.host.ID, o.snapshot, from)
		default:
			var v sandbox.Volume
			items[0].Name = o.ID
			v, err = recoverVolume(ctx, tx, q.host.ID, items[0])
			items[0].Name = v.Name
			items[0].Tenant = v.Tenant
		}
		if err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, o.Tenant), tx, audit.ActionOrphanRecover, o.ID, "host", string(q.host.ID))
	})
	if errors.Is(err, fault.AlreadyExists) {
		err = &fault.Error{
			Code: fault.StateConflict, Message: "the database lists " + o.ID + " on another host",
			Remedy: "keep the quarantined item and retry; delete it only once you have checked that the other host has its data",
		}
	}
	return rc.DB.NameTenants(ctx, items), err
}

// request returns the create request, or one with only the size if that is unknown.
func (from origin) request(templateID string, size *hostpb.Resources) ([]byte, error) {
	if len(from.Request) > 0 {
		return from.Request, nil
	}
	return json.Marshal(client.SandboxCreateRequest{
		TemplateID: templateID, WritableLayerSize: fmt.Sprintf("%dKi", size.GetDiskBytes()>>10),
	})
}

func recoverSnapshot(ctx context.Context, tx *store.Tx, at host.ID, k *hostpb.Snapshot, from origin) error {
	request, err := from.request(k.GetTemplateId(), k.GetResources())
	if err == nil {
		request, err = spec.WithSize(request, k.GetResources())
	}
	if err != nil {
		return err
	}
	if err := durabledb.ForgetSpare(ctx, tx, k.GetSnapshotId(), at); err != nil {
		return err
	}
	return sandboxdb.RecoverSnapshot(ctx, tx, sandbox.Snapshot{
		ID: sandbox.SnapshotID(k.GetSnapshotId()), Tenant: from.Tenant, Name: from.Name,
		SandboxID: sandbox.ID(k.GetSandboxId()), HostID: at, Request: request,
		TemplateID: template.ID(k.GetTemplateId()), ArtifactID: template.ArtifactID(k.GetArtifactId()),
		Driver: k.GetDriver(), WithMemory: k.GetWithMemory(), Bytes: k.GetSizeBytes(),
	})
}

// recoverSandbox stores a sandbox without a timeout, so that it waits for its owner.
func (rc *Reconciler) recoverSandbox(
	ctx context.Context, tx *store.Tx, q quarantine, o orphan, from origin,
) (volumes []client.HostItem, err error) {
	b, size := o.sandbox, o.sandbox.GetResources()
	s := sandbox.Sandbox{
		ID: sandbox.ID(o.ID), Tenant: from.Tenant, Name: from.Name,
		TemplateID: template.ID(b.GetTemplateId()), HostID: q.host.ID, State: sandbox.State(o.State),
		Version: from.row.Version, IP: b.GetIp(), Metadata: from.row.Metadata, CreatedAt: b.GetCreatedAt().AsTime(),
		Resources: host.Resources{
			MilliCPU: size.GetMilliCpu(), MemBytes: size.GetMemBytes(), DiskBytes: size.GetDiskBytes(), GPUs: size.GetGpus(),
		},
		Lifecycle: sandbox.Lifecycle{
			Generation: sandbox.Generation(b.GetGeneration()), Driver: b.GetDriver(),
			WithMemory: b.GetWithMemory(), SavedBytes: b.GetKeptBytes(),
			Network: from.Network, Revision: from.Revision, AccessToken: from.row.Lifecycle.AccessToken,
			TrafficToken: from.row.Lifecycle.TrafficToken,
		},
	}
	if s.State != sandbox.Running && s.State != sandbox.Paused {
		return nil, fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.ID, s.State)
	}
	request, err := from.request(b.GetTemplateId(), size)
	if err != nil {
		return nil, err
	}
	s.SetRequest(request)
	if !from.Public && s.Lifecycle.TrafficToken == "" {
		s.Lifecycle.TrafficToken = id.Secret("", 32)
	}
	if from.Revision < b.GetNetworkRevision() { // Its current policy is unknown, so deny all egress.
		s.Lifecycle.Revision = b.GetNetworkRevision() + 1
		if len(from.ports) == 0 && s.Options.E2B == nil {
			from.ports = spec.NoPorts
		}
		if s.Lifecycle.Network, err = spec.EncodeNetwork(nil, nil, from.ports); err != nil {
			return nil, err
		}
	}
	if err := sandboxdb.RecoverSandbox(ctx, tx, s); err != nil {
		return nil, err
	}
	if err := durabledb.AcceptOlder(ctx, tx, o.ID); err != nil {
		return nil, err
	}
	if err := reclaimSandbox(ctx, tx, s, b.GetVolumeIds()); err != nil {
		return nil, err
	}
	if volumes, err = holdVolumes(ctx, tx, q, s, b.GetVolumeIds()); err != nil {
		return nil, err
	}
	return volumes, rc.Routing.Enqueue(ctx, tx, s.ID)
}

// holdVolumes makes s the holder of its volumes, and returns those that it had to recover.
func holdVolumes(
	ctx context.Context, tx *store.Tx, q quarantine, s sandbox.Sandbox, ids []string,
) (recovered []client.HostItem, err error) {
	rows, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: s.HostID})
	if err != nil {
		return nil, err
	}
	mounts := spec.Writable(spec.NamedVolumes(s)) // They are in the same order as ids.
	for i, volumeID := range ids {
		o, missing := q.find(volumeID)
		if missing != nil || slices.ContainsFunc(rows, func(v sandbox.Volume) bool { return string(v.ID) == volumeID }) {
			continue
		}
		o.Tenant = s.Tenant
		o.Name = o.ID
		if i < len(mounts) {
			o.Name = mounts[i].Name
		}
		v, err := recoverVolume(ctx, tx, s.HostID, o.HostItem)
		if err != nil {
			return nil, err
		}
		o.Name = v.Name
		rows = append(rows, v)
		recovered = append(recovered, o.HostItem)
	}
	for _, v := range rows {
		if slices.Contains(ids, string(v.ID)) {
			if err := sandboxdb.HoldVolume(ctx, tx, v, s.ID); err != nil {
				return nil, err
			}
		}
	}
	return recovered, nil
}

// recoverVolume stores a ready volume. If its name is taken, it is named after its ID.
func recoverVolume(ctx context.Context, tx *store.Tx, at host.ID, item client.HostItem) (v sandbox.Volume, err error) {
	if v, found, err := reclaimVolume(ctx, tx, at, item.ID, ""); found || err != nil {
		return v, err
	}
	v = sandbox.Volume{Tenant: item.Tenant, Name: item.Name, ID: sandbox.VolumeID(item.ID), HostID: at, Bytes: item.SizeBytes}
	switch named, err := sandboxdb.GetVolume(ctx, tx, v.Tenant, v.Name); {
	case ignore.Error(err, fault.VolumeNotFound) != nil:
		return v, err
	// The database is from before its first mount.
	case named.State == sandbox.VolumeUnplaced && named.Holder == "" && named.Bytes == v.Bytes:
		named.ID = v.ID
		named.HostID = at
		v = named
	default:
		if err == nil {
			v.Name = item.ID
		}
		if v, err = sandboxdb.AddVolume(ctx, tx, v); err != nil {
			return v, err
		}
	}
	if v, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumePlaced); err != nil {
		return v, err
	}
	return sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeCreated)
}
