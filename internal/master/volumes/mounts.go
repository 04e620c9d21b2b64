package volumes

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Mounts are the volumes of one create. Each method runs in a transaction of that create, and does
// nothing if there are none.
type Mounts struct {
	Tenant string // of the sandbox
	List   []client.NamedVolumeMount
}

// Needs is what a sandbox's volumes require of its host.
type Needs struct {
	Host     host.ID          // the host that has the volumes that are not durable; empty if any host will do
	Durable  []sandbox.Volume // can move to any host
	NewBytes int64            // the size of the volumes that the host must create
}

// Check returns what the volumes require, or why a new sandbox cannot mount them.
func (ms Mounts) Check(ctx context.Context, tx *store.Tx) (Needs, error) {
	return ms.resolve(ctx, tx, func(sandbox.Volume, bool) error { return nil })
}

// Missing returns the volumes that the create is to make, and the sum of their sizes.
func (ms Mounts) Missing(ctx context.Context, tx *store.Tx) (missing []sandbox.Volume, bytes int64, _ error) {
	for _, m := range ms.List {
		if m.SizeBytes == 0 {
			continue
		}
		if _, err := sandboxdb.GetVolume(ctx, tx, ms.Tenant, m.Name); errors.Is(err, fault.VolumeNotFound) {
			missing = append(missing, sandbox.Volume{Tenant: ms.Tenant, Name: m.Name, Bytes: m.SizeBytes})
			bytes += m.SizeBytes
		} else if err != nil {
			return nil, 0, err
		}
	}
	return missing, bytes, nil
}

// Add stores new volumes, whose sizes the caller has taken from the quota.
func Add(ctx context.Context, tx *store.Tx, list ...sandbox.Volume) error {
	for _, v := range list {
		if _, err := sandboxdb.AddVolume(ctx, tx, v); err != nil {
			return err
		}
		if err := audit.Record(ctx, tx, audit.ActionVolumeCreate, v.Name, "size_bytes", strconv.FormatInt(v.Bytes, 10)); err != nil {
			return err
		}
	}
	return nil
}

// Withdraw removes the volumes that the failed create of holder has added, once they are abandoned.
func Withdraw(ctx context.Context, tx *store.Tx, holder sandbox.ID, added []sandbox.Volume) error {
	for _, v := range added {
		v, err := sandboxdb.GetVolume(ctx, tx, v.Tenant, v.Name)
		if err == nil && v.State == sandbox.VolumeUnplaced && v.Holder == holder {
			if v, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeDeleteRequested); err == nil {
				_, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeRemoved)
			}
		}
		if err != nil && !errors.Is(err, fault.VolumeNotFound) {
			return err
		}
	}
	return nil
}

// Acquire is Check, and makes a new sandbox the holder of the volumes.
func (ms Mounts) Acquire(ctx context.Context, tx *store.Tx, holder sandbox.ID, guard deletion.Guard) (Needs, error) {
	return ms.resolve(ctx, tx, func(v sandbox.Volume, isDurable bool) error {
		if v.State == sandbox.VolumeCreating {
			verdict, err := guard.Check(ctx, tx, v.HostID)
			if err == nil {
				v, err = abandonEarlier(ctx, tx, v, verdict)
			}
			if err != nil {
				return err
			}
		}
		if err := sandboxdb.HoldVolume(ctx, tx, v, holder); err != nil || !isDurable {
			return err
		}
		// The copy stays current until moves.Service.ProvideVolumes outdates it.
		return durabledb.Stamp(ctx, tx, string(v.ID), holder, sandbox.AnyGeneration)
	})
}

func (ms Mounts) resolve(ctx context.Context, tx *store.Tx, take func(v sandbox.Volume, isDurable bool) error) (n Needs, err error) {
	for _, m := range ms.List {
		v, c, err := mountable(ctx, tx, ms.Tenant, m.Name)
		isDurable := c.Durable() || c.Current && v.HostID == ""
		switch {
		case m.SizeBytes > 0 && errors.Is(err, fault.VolumeNotFound): // Only Check gets here, because a create adds it first.
			n.NewBytes += m.SizeBytes
			continue
		case err != nil:
			return n, err
		case !v.Placed():
			n.NewBytes += v.Bytes
		case isDurable:
			n.Durable = append(n.Durable, v)
		case n.Host != "" && n.Host != v.HostID:
			return n, fault.New(fault.InvalidInput, "volume %s is on host %s, but another volume of the sandbox is on host %s",
				v.Name, v.HostID, n.Host)
		default:
			n.Host = v.HostID
		}
		if err := take(v, isDurable); err != nil {
			return n, err
		}
	}
	return n, nil
}

// Place assigns the volumes that have no data yet to the host that was chosen for their holder,
// and returns the mounts to send there.
func (ms Mounts) Place(ctx context.Context, tx *store.Tx, at host.ID) (list []*hostpb.VolumeMount, err error) {
	for _, m := range ms.List {
		v, err := sandboxdb.GetVolume(ctx, tx, ms.Tenant, m.Name)
		if err == nil && v.State == sandbox.VolumeCreating {
			v, err = abandon(ctx, tx, v)
		}
		if err == nil && v.State == sandbox.VolumeUnplaced {
			v.ID = sandbox.VolumeID(id.New(sandbox.VolumePrefix))
			v.HostID = at
			v, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumePlaced)
		}
		if err != nil {
			return nil, err
		}
		c, err := durabledb.Get(ctx, tx, v.ID)
		if err != nil || v.HostID != at && !c.Current {
			return nil, cmp.Or(err, fault.New(fault.NoHost, "volume %s is on host %s, not on %s", v.Name, v.HostID, at))
		}
		list = append(list, &hostpb.VolumeMount{
			VolumeId: string(v.ID), Target: sandbox.VolumeTarget(m.Path), SizeBytes: v.Bytes,
			Create: !v.Placed(), MinVersion: int64(c.HostGeneration),
		})
	}
	return list, nil
}

// Confirm binds the new volumes to their host, in the transaction that marks their holder as
// running.
func (ms Mounts) Confirm(ctx context.Context, tx *store.Tx, holder sandbox.ID) error {
	return ms.eachCreating(ctx, tx, holder, func(v sandbox.Volume) (sandbox.Volume, error) {
		return sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeCreated)
	})
}

// Abandon undoes the placement of the new volumes, in the transaction that terminates a holder
// whose create failed.
func (ms Mounts) Abandon(ctx context.Context, tx *store.Tx, holder sandbox.ID) error {
	return ms.eachCreating(ctx, tx, holder, func(v sandbox.Volume) (sandbox.Volume, error) { return abandon(ctx, tx, v) })
}

func (ms Mounts) eachCreating(ctx context.Context, tx *store.Tx, holder sandbox.ID, do func(sandbox.Volume) (sandbox.Volume, error)) error {
	for _, m := range ms.List {
		v, err := sandboxdb.GetVolume(ctx, tx, ms.Tenant, m.Name)
		if err == nil && v.State == sandbox.VolumeCreating && v.Holder == holder {
			_, err = do(v)
		}
		// A volume that is not found was deleted after its holder terminated.
		if err != nil && !errors.Is(err, fault.VolumeNotFound) {
			return err
		}
	}
	return nil
}

// abandonEarlier is abandon for the placement of an earlier create. If the database may have missed that
// create's success, the data is left to the host's quarantine.
func abandonEarlier(ctx context.Context, tx *store.Tx, v sandbox.Volume, verdict deletion.Verdict) (sandbox.Volume, error) {
	if verdict.TrustsCreate(v.CreatedAt) {
		return abandon(ctx, tx, v)
	}
	return unplace(ctx, tx, v)
}

func unplace(ctx context.Context, tx *store.Tx, v sandbox.Volume) (sandbox.Volume, error) {
	v.ID = ""
	v.HostID = ""
	return sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeAbandoned)
}

// abandon makes v unplaced again and enqueues the removal of whatever its host has created.
func abandon(ctx context.Context, tx *store.Tx, v sandbox.Volume) (sandbox.Volume, error) {
	discarded := sandbox.Volume{
		Tenant: v.Tenant, Name: sandboxdb.DiscardedPrefix + string(v.ID), ID: v.ID, HostID: v.HostID, Bytes: v.Bytes,
	}
	v, err := unplace(ctx, tx, v)
	if err != nil {
		return v, err
	}
	if discarded, err = sandboxdb.AddVolume(ctx, tx, discarded); err != nil {
		return v, err
	}
	_, err = beginRemoval(ctx, tx, discarded, 0)
	return v, err
}
