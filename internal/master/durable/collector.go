package durable

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

const (
	// These list the whole store, so they run only after so many times Config.Interval.
	chunkIntervals = 12
	auditIntervals = 720

	// unknownRetention is how long a manifest that the database lacks is kept. It may be the only copy of
	// something that a newer backup of the database has.
	unknownRetention = 30 * 24 * time.Hour

	missingManifest = "the object store no longer has the copy"
)

// Collector removes the copies of deleted objects and the remains of transfers, and compares the object
// store with the database.
type Collector struct {
	Service *Service

	collectedAt, auditedAt time.Time
}

// Run collects until ctx ends. An unreachable store does not delay the work on hosts.
func (gc *Collector) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() {
		gc.Service.repeat(ctx, "paddock_master_spares", "failed to remove saved state from a host", gc.cleanHosts)
	})
	gc.Service.repeat(ctx, "paddock_master_copies", "failed to collect saved state in the object store", gc.cleanStore)
	loops.Wait()
}

// repeat runs a step at each interval, on one master at a time.
func (svc *Service) repeat(ctx context.Context, lock, failure string, step func(context.Context) error) {
	periodic.Run(ctx, svc.Interval, func(ctx context.Context) {
		if _, err := svc.DB.WithLock(ctx, lock, 0, step); err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, failure+"; will retry", slog.String("error", err.Error()))
		}
	})
}

func (gc *Collector) cleanHosts(ctx context.Context) error {
	svc := gc.Service
	var ended []sandbox.Copy
	var hosts []host.ID
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if ended, err = durabledb.Ended(ctx, tx, masterdb.ListLimit); err == nil {
			hosts, err = durabledb.HostsWithSpares(ctx, tx)
		}
		return err
	})
	if err == nil {
		err = inBatches(ctx, svc.DB, ended, func(tx *store.Tx, c sandbox.Copy) error { return durabledb.Delete(ctx, tx, c.ID) })
	}
	errs := make([]error, len(hosts))
	hostconn.Each(hosts, 2, func(i int, id host.ID) { errs[i] = svc.dropSpares(ctx, id) })
	return errors.Join(errors.Join(errs...), err)
}

func inBatches[T any](ctx context.Context, db *masterdb.DB, items []T, write func(*store.Tx, T) error) error {
	for batch := range slices.Chunk(items, sweep.BatchSize) {
		err := db.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			for _, item := range batch {
				if err := write(tx, item); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (gc *Collector) cleanStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gc.Service.Timeout)
	defer cancel()
	return errors.Join(gc.collect(ctx), gc.audit(ctx))
}

// collect advances each unused manifest by one status, and frees the chunks of the deleted ones.
func (gc *Collector) collect(ctx context.Context) error {
	svc := gc.Service
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]durabledb.Manifest, error) {
		return durabledb.Unpublished(ctx, tx, tx.Now.Add(-unknownRetention))
	})
	var deleted []string
	for _, m := range list {
		switch m.Status {
		case durabledb.Deleted:
			deleted = append(deleted, m.Name)
		case durabledb.Retired:
			if err = svc.Transfer.Delete(ctx, m.Name); err == nil {
				err = gc.markDeleted(ctx, m)
			}
		default:
			err = svc.ifIdle(ctx, []string{m.Lock}, func(ctx context.Context) error { return gc.retire(ctx, m) })
		}
		if err != nil {
			return err
		}
	}
	// A later pass frees the chunks that an upload in progress protected.
	since := int64(time.Since(gc.collectedAt) / svc.Interval)
	if since < chunkIntervals || len(deleted) == 0 && (gc.collectedAt.IsZero() || since < auditIntervals) {
		return err
	}
	_, err = svc.Transfer.Collect(ctx)
	if gc.collectedAt = time.Now(); err != nil {
		return err
	}
	return inBatches(ctx, svc.DB, deleted, func(tx *store.Tx, name string) error { return durabledb.ForgetManifest(ctx, tx, name) })
}

// retire gives up a manifest that was never published. The caller holds its lock.
func (gc *Collector) retire(ctx context.Context, m durabledb.Manifest) error {
	return gc.Service.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if ok, err := durabledb.MoveManifest(ctx, tx, m.Name, m.Status, durabledb.Retired); !ok {
			return err
		}
		c, err := durabledb.Get(ctx, tx, strings.TrimPrefix(m.Lock, uploadLock("")))
		if err != nil || c.Manifest != "" || c.Error != "" {
			return err
		}
		return durabledb.RecordFailure(ctx, tx, c.ID, "the upload was interrupted", 0)
	})
}

func (gc *Collector) markDeleted(ctx context.Context, m durabledb.Manifest) error {
	return gc.Service.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		_, err := durabledb.MoveManifest(ctx, tx, m.Name, m.Status, durabledb.Deleted)
		return err
	})
}

// audit marks the copies that the store lacks, and records the manifests that the database lacks. Both
// arise when one of them is restored from a backup. A database without copies leaves the store alone.
func (gc *Collector) audit(ctx context.Context) error {
	svc := gc.Service
	if time.Since(gc.auditedAt) < auditIntervals*svc.Interval {
		return nil
	}
	// Read the rows first: a copy that is published during the listing must not look missing.
	copies, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Copy, error) { return durabledb.Stored(ctx, tx) })
	if err != nil || len(copies) == 0 {
		return err
	}
	listed := map[string]bool{}
	if err := svc.Transfer.List(ctx, func(name string, _ time.Time) error { listed[name] = true; return nil }); err != nil {
		return err
	}
	var errs []error
	for _, c := range copies {
		if listed[c.Manifest] && c.Damage == missingManifest {
			errs = append(errs, svc.setDamage(ctx, c, ""))
		} else if !listed[c.Manifest] && c.Damage == "" {
			errs = append(errs, svc.setDamage(ctx, c, missingManifest))
		}
		delete(listed, c.Manifest)
	}
	for name := range listed {
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			return durabledb.AddManifest(ctx, tx, durabledb.Manifest{Name: name, Status: durabledb.Unknown})
		})
		if errs = append(errs, ignore.Error(err, fault.AlreadyExists)); err == nil {
			svc.Log.WarnContext(ctx, "the object store has saved state that the database lacks; it will be deleted in 30 days", slog.String("manifest", name))
		}
	}
	gc.auditedAt = time.Now()
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return durabledb.PruneSpares(ctx, tx, tx.Now.Add(-unknownRetention)) })
	return errors.Join(append(errs, err)...)
}
