package recovery

import (
	"context"
	"math"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (rc *run) deleted(id string) bool {
	_, ok := rc.tombstones[id]
	return ok
}

// applyTombstones repeats the deletes that followed the backup.
func (rc *run) applyTombstones(ctx context.Context) error {
	live, err := store.Read(ctx, rc.DB, func(tx *store.Tx) ([]sandbox.Object, error) { return durabledb.LiveObjects(ctx, tx) })
	if err != nil {
		return err
	}
	for _, o := range live {
		if !rc.deleted(o.ID) {
			continue
		}
		err := rc.update(ctx, func(tx *store.Tx) error { return rc.delete(ctx, tx, o) })
		switch reason, refused := reasonOf(err); {
		case refused:
			rc.report(ctx, client.RecoverKeep, copies.Record{Object: o}, "it was deleted after the backup, but "+reason)
		case err != nil:
			return err
		default:
			rc.report(ctx, client.RecoverDelete, copies.Record{Object: o}, "it was deleted after the backup")
		}
	}
	for on, has := range rc.hosts { // Otherwise it could be recovered from their quarantine.
		for id, held := range has {
			if !rc.deleted(id) || rc.blocked[id] {
				continue
			}
			p := sandbox.Spare{Kind: held.Kind, ID: id, HostID: on, Generation: math.MaxInt64}
			if err := rc.update(ctx, func(tx *store.Tx) error { return durabledb.PutSpare(ctx, tx, p) }); err != nil {
				return err
			}
		}
	}
	return nil
}

func (rc *run) delete(ctx context.Context, tx *store.Tx, o sandbox.Object) (err error) {
	switch o.Kind {
	case sandbox.KindSandbox:
		_, err = rc.Lifecycle.TerminateTx(ctx, tx, sandbox.ID(o.ID), sandbox.CauseRequest, sandbox.ReasonRequest, 0)
	case sandbox.KindSnapshot:
		var n sandbox.Snapshot
		if n, err = sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(o.ID)); err == nil {
			_, err = rc.Lifecycle.DeleteSnapshotTx(ctx, tx, n, 0)
		}
	default:
		err = rc.deleteVolume(ctx, tx, o)
	}
	if err != nil {
		return err
	}
	if err := durabledb.Erase(ctx, tx, o.ID); err != nil {
		return err
	}
	return audit.Record(audit.For(ctx, o.Tenant), tx, audit.ActionStateErase,
		o.ID, "kind", string(o.Kind), "reason", "deleted after the backup")
}

func (rc *run) deleteVolume(ctx context.Context, tx *store.Tx, o sandbox.Object) error {
	v, err := sandboxdb.GetVolume(ctx, tx, o.Tenant, o.Name)
	if err != nil || string(v.ID) != o.ID {
		return ignore.Error(err, fault.VolumeNotFound)
	}
	err = rc.checkFree(ctx, tx, v)
	rc.blocked[o.ID] = err != nil
	if err != nil {
		return err
	}
	// The row goes at once, because a later volume may have its name.
	if v, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeDeleteRequested); err == nil {
		_, err = sandboxdb.MoveVolume(ctx, tx, v, sandbox.OnVolumeRemoved)
	}
	if err != nil || v.HostID == "" {
		return err
	}
	return durabledb.PutSpare(ctx, tx, sandbox.Spare{Kind: o.Kind, ID: o.ID, HostID: v.HostID, Generation: math.MaxInt64})
}

// checkFree refuses a volume whose holder may still use it.
func (rc *run) checkFree(ctx context.Context, tx *store.Tx, v sandbox.Volume) error {
	if v.Holder == "" || rc.deleted(string(v.Holder)) {
		return nil
	}
	s, err := sandboxdb.GetSandbox(ctx, tx, v.Holder)
	if err != nil || s.State == sandbox.Terminating {
		return err
	}
	has := rc.hosts[s.HostID]
	if has != nil && (has[string(s.ID)].Kind == "" || has[string(s.ID)].Ended) &&
		s.State != sandbox.Allocating && s.State != sandbox.Starting {
		if c, err := durabledb.Get(ctx, tx, s.ID); err != nil || c.Manifest == "" { // It is gone, as the next sweep will find.
			return err
		}
	}
	return refusal("sandbox " + string(s.ID) + " holds volume " + v.Name +
		"; delete that sandbox or remove its lost host, and recover again")
}
