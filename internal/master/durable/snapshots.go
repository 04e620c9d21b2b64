package durable

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// SnapshotNeeds returns what another host needs to start a sandbox from a snapshot, or nil if the
// snapshot cannot leave its host. stored reports that its host is not needed for that.
func SnapshotNeeds(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) (_ *host.Needs, stored bool, err error) {
	sub := subject{Object: n.Object(), holder: n.HostID, snapshot: n}
	if sub.stored, err = durabledb.Get(ctx, tx, n.ID); err != nil {
		return nil, false, err
	}
	needs, err := sub.needs(ctx, tx)
	if errors.Is(err, fault.Unsupported) || errors.Is(err, fault.HostUnknown) {
		return nil, false, nil
	}
	return &needs, sub.stored.Current, err
}

// SnapshotHost returns the host of a snapshot. It first installs a snapshot that is on none.
func (svc *Service) SnapshotHost(ctx context.Context, n sandbox.Snapshot) (host.ID, error) {
	svc.RepairBeforeUse(ctx, n.Object())
	sub, err := svc.read(ctx, n.Object())
	if err == nil {
		sub, err = svc.releaseIfMissing(ctx, sub)
	}
	if err != nil || sub.holder != "" {
		return sub.holder, err
	}
	return svc.Relocate(ctx, n.Object(), "", Options{})
}

// cacheLock orders the installs and removals of a snapshot on one host.
func cacheLock(id string, on host.ID) string {
	return fmt.Sprintf("paddock_cache_%s_%08x", id, crc32.ChecksumIEEE([]byte(on)))
}

// ProvideSnapshot returns when a host has a snapshot, which it makes durable if necessary. Concurrent
// calls share one transfer, which outlives them.
func (svc *Service) ProvideSnapshot(ctx context.Context, o sandbox.Object, to host.ID) error {
	return svc.shared(ctx, o.ID+"@"+string(to), func(ctx context.Context) error {
		sub, err := svc.read(ctx, o)
		if err == nil && sub.holder == to {
			sub, err = svc.releaseIfMissing(ctx, sub)
		}
		if err != nil || sub.holder == to {
			return err
		}
		if sub.holder != "" {
			if _, err := svc.persist(ctx, o, upload{}); err != nil {
				return err
			}
		}
		return svc.withLock(ctx, svc.installs, cacheLock(o.ID, to), func(ctx context.Context) error { return svc.cacheSnapshot(ctx, o, to) })
	})
}

// cacheSnapshot installs a snapshot as a spare. If it has no holder, the host becomes its holder.
func (svc *Service) cacheSnapshot(ctx context.Context, o sandbox.Object, to host.ID) error {
	var sub subject
	record := func(installed bool) error {
		return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			if err := durabledb.Lock(ctx, tx, o); err != nil {
				return err
			}
			if sub, err = load(ctx, tx, o); err != nil || sub.holder == to {
				return err
			}
			if !installed || sub.holder != "" {
				_, err := expectData(ctx, tx, sandbox.Spare{Kind: o.Kind, ID: o.ID, HostID: to, Lock: moveLock(o.ID)})
				return err
			}
			if err := durabledb.ForgetSpare(ctx, tx, o.ID, to); err != nil {
				return err
			}
			return moveSnapshot(ctx, tx, sub.snapshot, to)
		})
	}
	if err := record(false); err != nil {
		return err
	}
	if err := svc.install(ctx, sub.stored, to, transfer.Install{Family: sub.family()}); err != nil {
		return err
	}
	return record(true)
}
