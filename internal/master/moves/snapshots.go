package moves

import (
	"context"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// SnapshotHost returns the host of a snapshot. It first installs a snapshot that is on none.
func (svc *Service) SnapshotHost(ctx context.Context, n sandbox.Snapshot) (host.ID, error) {
	svc.Integrity.RepairBeforeUse(ctx, n.Object())
	sub, err := svc.Copies.Lookup(ctx, n.Object())
	if err == nil {
		sub, err = svc.Holders.ReleaseIfMissing(ctx, sub)
	}
	if err != nil || sub.Holder != "" {
		return sub.Holder, err
	}
	return svc.Relocate(ctx, n.Object(), "", Options{})
}

// ProvideSnapshot makes sure that a host has a snapshot, and uploads the snapshot first if necessary. Concurrent calls
// share one transfer, which continues if they leave.
func (svc *Service) ProvideSnapshot(ctx context.Context, o sandbox.Object, to host.ID) error {
	return svc.Copies.Once(ctx, o.ID+"@"+string(to), func(ctx context.Context) error {
		sub, err := svc.Copies.Lookup(ctx, o)
		if err == nil && sub.Holder == to {
			sub, err = svc.Holders.ReleaseIfMissing(ctx, sub)
		}
		if err != nil || sub.Holder == to {
			return err
		}
		if sub.Holder != "" {
			if _, err := svc.Copies.Upload(ctx, o, copies.UploadOptions{}); err != nil {
				return err
			}
		}
		return svc.Copies.WithInstallLock(ctx, copies.CacheLock(o.ID, to), func(ctx context.Context) error {
			return svc.Holders.CacheSnapshot(ctx, o, to)
		})
	})
}
