package durable

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// ProvideVolumes brings the durable volumes of a new sandbox to its host, and then outdates their copies,
// because the sandbox may start. A host that does not respond leaves them current.
func (svc *Service) ProvideVolumes(ctx context.Context, s sandbox.Sandbox, volumes []sandbox.Volume) error {
	if _, err := svc.inspect(ctx, s.HostID, s.ID); ignore.Error(err, fault.SandboxNotFound) != nil {
		return err
	}
	for _, v := range volumes {
		if err := svc.provideVolume(ctx, s, v.Object()); err != nil {
			return err
		}
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		for _, v := range volumes {
			if err := durabledb.Lock(ctx, tx, v.Object()); err != nil {
				return err
			}
			sub, err := load(ctx, tx, v.Object())
			if err != nil || sub.holder != s.HostID || sub.volumes[0].Holder != s.ID {
				return cmp.Or(err, sub.overtaken())
			}
			// The new version stops a transaction that has read the copy as current.
			if err := sandboxdb.HoldVolume(ctx, tx, sub.volumes[0], s.ID); err != nil {
				return err
			}
		}
		return durabledb.Outdate(ctx, tx, s.ID)
	})
}

func (svc *Service) provideVolume(ctx context.Context, s sandbox.Sandbox, o sandbox.Object) error {
	sub, err := svc.read(ctx, o)
	if err == nil && sub.holder == s.HostID {
		sub, err = svc.releaseIfMissing(ctx, sub)
	}
	if err != nil || sub.holder == s.HostID {
		return err
	}
	if _, err := svc.inspect(ctx, sub.holder, s.ID); errors.Is(err, fault.SandboxNotFound) { // the holder responds
		if _, err := svc.persist(ctx, o, upload{mounter: s.ID, move: true}); err != nil && !errors.Is(err, fault.VolumeLost) {
			return err
		}
	}
	return svc.withLock(ctx, svc.installs, moveLock(o.ID), func(ctx context.Context) error {
		sub, err := svc.read(ctx, o)
		if err != nil || sub.volumes[0].Holder != s.ID {
			return cmp.Or(err, sub.overtaken())
		}
		return svc.handOver(ctx, sub, placement.Choice{Decision: scheduler.Decision{Host: s.HostID}}, Options{})
	})
}

// RestoreVolume makes the outdated copy of a lost volume its latest state.
func RestoreVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume) (sandbox.Volume, error) {
	c, err := durabledb.Get(ctx, tx, v.ID)
	switch {
	case err != nil:
		return v, err
	case v.State == sandbox.VolumeReady && v.HostID == "":
		return v, nil // a repeated request
	case v.State != sandbox.VolumeLost:
		return v, &fault.Error{Code: fault.StateConflict, Message: "volume " + v.Name + " is not lost", Remedy: "mount it as it is; only a LOST volume can return to an earlier state"}
	case c.Manifest == "":
		return v, fault.New(fault.VolumeLost, "volume %s has no durable copy", v.Name)
	case v.Holder != "":
		return v, v.CheckFree()
	}
	if v, err = moveVolume(ctx, tx, v, "", tx.Now.UnixMicro()); err != nil {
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
