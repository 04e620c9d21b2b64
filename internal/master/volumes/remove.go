package volumes

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// outboxDelay gives a request time to call the host itself before the outbox takes over.
const outboxDelay = 2 * time.Second

// delete returns when the volume's data is gone. If the host does not respond, it returns that
// error and the outbox continues the removal.
func (svc *Service) delete(ctx context.Context, name string) error {
	var v sandbox.Volume
	var cachedOn []host.ID
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if v, err = sandboxdb.GetVolume(ctx, tx, auth.PrincipalOf(ctx).Tenant, name); err != nil || v.State == sandbox.VolumeDeleting {
			return err
		}
		if err := v.CheckFree(); err != nil {
			return err
		}
		if cachedOn, err = checkUnread(ctx, tx, v); err != nil {
			return err
		}
		if v, err = beginRemoval(ctx, tx, v, outboxDelay); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionVolumeDelete, name, "volume_id", string(v.ID), "host", string(v.HostID))
	})
	if err != nil {
		return err
	}
	svc.Copies.Erase(ctx, string(v.ID))
	if err := svc.Failpoint("master.volume_delete.after_commit"); err != nil {
		return err
	}
	svc.evict(ctx, v, cachedOn)
	return svc.finishRemoval(ctx, v)
}

// keyOf identifies a volume in outbox messages and cursors. For the operator's tenant it is the bare
// name, as in messages from before there were tenants.
func keyOf(v sandbox.Volume) string {
	if v.Tenant == tenant.OperatorOwner {
		return v.Name
	}
	return v.Tenant + "/" + v.Name
}

func splitKey(key string) (owner, name string) {
	if owner, name, ok := strings.Cut(key, "/"); ok {
		return owner, name
	}
	return tenant.OperatorOwner, key
}

func beginRemoval(ctx context.Context, tx *store.Tx, v sandbox.Volume, after time.Duration) (sandbox.Volume, error) {
	v, err := sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeDeleteRequested)
	if err != nil {
		return v, err
	}
	return v, outbox.Enqueue(ctx, tx, outbox.TopicVolumeDelete, keyOf(v), after)
}

func (svc *Service) handleRemoval(ctx context.Context, msg store.Message) error {
	owner, name := splitKey(msg.Key)
	v, err := svc.get(ctx, owner, name)
	switch {
	case errors.Is(err, fault.VolumeNotFound):
		return nil // The delete request finished first.
	case err != nil:
		return err
	case v.State != sandbox.VolumeDeleting:
		return nil // A new volume has the name.
	}
	return svc.finishRemoval(ctx, v)
}

// finishRemoval removes the data of a volume that is being deleted, and then its row.
func (svc *Service) finishRemoval(ctx context.Context, v sandbox.Volume) error {
	if err := svc.removeFromHost(ctx, v); err != nil {
		return err
	}
	if err := svc.Failpoint("master.volume_delete.after_host"); err != nil {
		return err
	}
	err := svc.DB.Update(ctx, func(tx *store.Tx) error {
		_, err := sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeRemoved)
		return err
	})
	return ignore.Error(err, fault.VersionConflict) // A concurrent removal deleted the row; nothing else changes it in this state.
}

// removeFromHost returns nil if the host confirms the removal, or if the volume has no registered
// host.
func (svc *Service) removeFromHost(ctx context.Context, v sandbox.Volume) error {
	if v.HostID == "" {
		return nil
	}
	resp, err := hostconn.CallByID(ctx, svc.Hosts, v.HostID,
		hostpb.HostServiceClient.DeleteVolume, &hostpb.DeleteVolumeRequest{VolumeId: string(v.ID)})
	svc.Fleet.ObserveUsage(v.HostID, resp.GetTruth())
	return ignore.Error(err, fault.HostUnknown)
}

// sweep abandons the placements whose first sandbox terminated before it ran, and enqueues again
// the removals that the outbox has given up on.
func (svc *Service) sweep(ctx context.Context) error {
	var creating, deleting []sandbox.Volume
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if creating, err = sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{State: sandbox.VolumeCreating}); err != nil {
			return err
		}
		deleting, err = sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{State: sandbox.VolumeDeleting})
		return err
	})
	errs := []error{err}
	for _, v := range creating {
		if v.Holder != "" {
			continue
		}
		err := svc.DB.Update(ctx, func(tx *store.Tx) error {
			verdict, err := svc.Deletion.Check(ctx, tx, v.HostID)
			if verdict.Reported {
				_, err = abandonEarlier(ctx, tx, v, verdict)
			}
			return err
		})
		if !errors.Is(err, fault.VersionConflict) { // A create or a delete has taken the volume.
			errs = append(errs, err)
		}
	}
	for _, v := range deleting {
		errs = append(errs, svc.DB.Update(ctx, func(tx *store.Tx) error {
			return outbox.EnqueueOnce(ctx, tx, outbox.TopicVolumeDelete, keyOf(v))
		}))
	}
	return errors.Join(errs...)
}
