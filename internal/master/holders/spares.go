package holders

import (
	"context"
	"errors"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// These say how long a host keeps a cached snapshot after its last use, in units of Config.Interval.
const (
	cacheIntervals         = 720
	cordonedCacheIntervals = 12
)

// expectData records that an install is about to write the spare p. If the target already has the object's last data on
// any host, the row keeps describing that data, so that a failed install does not cause its removal.
func expectData(ctx context.Context, tx *store.Tx, p sandbox.Spare) (sandbox.Spare, error) {
	isLast, err := durabledb.IsLastLocal(ctx, tx, p.ID, p.HostID)
	if err != nil {
		return p, err
	}
	if isLast {
		p.Lock = ""
	}
	return p, durabledb.PutSpare(ctx, tx, p)
}

// DropSpares removes the data that a host does not hold and no longer needs.
func (svc *Service) DropSpares(ctx context.Context, on host.ID) error {
	f, err := svc.Copies.Responsive(ctx, on)
	if err != nil {
		return ignore.Error(ignore.Error(err, fault.HostUnreachable), fault.HostUnknown)
	}
	verdict, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (deletion.Verdict, error) { return svc.Deletion.Check(ctx, tx, on) })
	if !verdict.Allowed() {
		return err
	}
	spares, err := svc.unneeded(ctx, f)
	for _, p := range spares {
		failure := svc.dropSpare(ctx, f, p)
		err = errors.Join(err, failure)
		if errors.Is(failure, fault.HostUnreachable) {
			break
		}
	}
	return err
}

// unneeded returns the spares of a host, except for the snapshots that it should keep cached.
func (svc *Service) unneeded(ctx context.Context, f host.Record) ([]sandbox.Spare, error) {
	keepFor := cacheIntervals * svc.Copies.Interval
	if f.Cordoned {
		keepFor = cordonedCacheIntervals * svc.Copies.Interval
	}
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (due []sandbox.Spare, _ error) {
		spares, err := durabledb.Spares(ctx, tx, f.ID)
		for _, p := range spares {
			if p.Kind == sandbox.KindSnapshot && p.Lock == copies.MoveLock(p.ID) && tx.Now.Sub(p.UsedAt) < keepFor {
				c, err := durabledb.Get(ctx, tx, p.ID) // The copy's row is deleted with the snapshot.
				if err != nil {
					return nil, err
				}
				if c.Current {
					continue
				}
			}
			due = append(due, p)
		}
		return due, err
	})
}

// dropSpare removes p from its host. It leaves p alone while a transfer is working on it, and if the only other data of
// the object is a damaged copy.
func (svc *Service) dropSpare(ctx context.Context, f host.Record, p sandbox.Spare) error {
	var last sandbox.Copy // It is set if no other host has the object.
	err := svc.DB.View(ctx, func(tx *store.Tx) error {
		isLast, err := durabledb.IsLastLocal(ctx, tx, p.ID, f.ID)
		if isLast {
			last, err = durabledb.Get(ctx, tx, p.ID)
		}
		return err
	})
	if err != nil {
		return err
	}
	locks := []string{p.Lock}
	switch {
	case p.Kind == sandbox.KindSnapshot: // Snapshots have no generation that would protect a later install from this removal.
		locks = []string{copies.MoveLock(p.ID), copies.CacheLock(p.ID, f.ID)}
	case last.ID != "": // An install over the last data leaves no lock in the row.
		locks = slices.Compact([]string{copies.MoveLock(p.ID), copies.MoveLock(string(last.Writer))})
	}
	return svc.Copies.IfIdle(ctx, locks, func(ctx context.Context) error {
		if last.ID != "" {
			if ok, err := svc.replacesHostData(ctx, last); !ok {
				return err
			}
		}
		return svc.RemoveSpare(ctx, f, p)
	})
}

// RemoveSpare removes p from its host and then deletes its row. It does nothing if the row has changed. The caller has
// the locks of the object's transfers.
func (svc *Service) RemoveSpare(ctx context.Context, f host.Record, p sandbox.Spare) error {
	var claimed sandbox.Spare
	var unchanged, evicted bool
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if claimed, unchanged, err = durabledb.AbandonSpare(ctx, tx, p); err != nil || p.Kind != sandbox.KindSandbox {
			return err
		}
		s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(p.ID))
		evicted = s.Evicted()
		return ignore.Error(err, fault.SandboxNotFound)
	})
	if err != nil || !unchanged {
		return err
	}
	if err := svc.removeFromHost(ctx, f, p, evicted); err != nil {
		return ignore.Error(err, fault.VolumeInUse) // A quarantined sandbox may still mount the volume.
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		_, err := durabledb.TakeSpare(ctx, tx, claimed)
		return err
	})
}

func (svc *Service) removeFromHost(ctx context.Context, f host.Record, p sandbox.Spare, evicted bool) error {
	if p.Kind == sandbox.KindSnapshot {
		resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.DeleteSnapshot,
			&hostpb.DeleteSnapshotRequest{SnapshotId: p.ID})
		svc.Fleet.ObserveUsage(f.ID, resp.GetTruth())
		return err
	}
	if evicted {
		resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.DropState,
			&hostpb.DropStateRequest{Id: p.ID, Generation: p.Generation, Evicted: true})
		svc.Fleet.ObserveUsage(f.ID, resp.GetTruth())
		return ignore.Error(err, fault.StaleGeneration)
	}
	usage, err := svc.Copies.Transfer.Drop(ctx, f, p.ID, p.Generation)
	svc.Fleet.ObserveUsage(f.ID, usage)
	return ignore.Error(err, fault.StaleGeneration) // A stale generation means that the host has newer data.
}

// replacesHostData reports whether a copy is good enough to delete the last data of its object on any host. That cannot
// be undone, so it reads the whole copy.
func (svc *Service) replacesHostData(ctx context.Context, c sandbox.Copy) (bool, error) {
	err := svc.Copies.Check(ctx, c) // The quick check comes first, so that retries stay cheap during an outage.
	if err == nil && c.Durable() {
		err = svc.Copies.Inspect(true).Check(ctx, c)
	}
	if copies.IsDamage(err) {
		return false, nil
	}
	return err == nil && c.Durable(), err
}
