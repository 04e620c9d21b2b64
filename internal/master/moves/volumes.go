package moves

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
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
	if _, err := svc.Copies.AskHost(ctx, s.HostID, s.ID); ignore.Error(err, fault.SandboxNotFound) != nil {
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
			sub, err := copies.Load(ctx, tx, v.Object())
			if err != nil || sub.Holder != s.HostID || sub.Volumes[0].Holder != s.ID {
				return cmp.Or(err, sub.Overtaken())
			}
			// This raises the volume's version, so that a transaction which has read the copy as current fails.
			if err := sandboxdb.HoldVolume(ctx, tx, sub.Volumes[0], s.ID); err != nil {
				return err
			}
		}
		return durabledb.Outdate(ctx, tx, s.ID)
	})
}

func (svc *Service) provideVolume(ctx context.Context, s sandbox.Sandbox, o sandbox.Object) error {
	sub, err := svc.Copies.Lookup(ctx, o)
	if err == nil && sub.Holder == s.HostID {
		sub, err = svc.Holders.ReleaseIfMissing(ctx, sub)
	}
	if err != nil || sub.Holder == s.HostID {
		return err
	}
	// The volume's host responds, so it can upload the latest state.
	if _, err := svc.Copies.AskHost(ctx, sub.Holder, s.ID); errors.Is(err, fault.SandboxNotFound) {
		_, err := svc.Copies.Upload(ctx, o, copies.UploadOptions{Mounter: s.ID, Move: true})
		if err != nil && !errors.Is(err, fault.VolumeLost) {
			return err
		}
	}
	return svc.Copies.WithInstallLock(ctx, copies.MoveLock(o.ID), func(ctx context.Context) error {
		sub, err := svc.Copies.Lookup(ctx, o)
		if err != nil || sub.Volumes[0].Holder != s.ID {
			return cmp.Or(err, sub.Overtaken())
		}
		return svc.Holders.HandOver(ctx, sub, placement.Choice{Decision: scheduler.Decision{Host: s.HostID}}, holders.Consent{})
	})
}
