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
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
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

	// pageSize is how many copies a round of a task examines in their turn, besides those that have changed.
	pageSize = 500
	// maxCatchUp bounds the search for ended objects after a start or a suspension. The pages cover the rest.
	maxCatchUp = 10 * time.Minute
)

// Collector removes the copies of deleted objects and the remains of transfers, and compares the object
// store with the database.
type Collector struct {
	Service *Service

	comparedAt, collectedAt, auditedAt, remainsAt time.Time

	endedAt time.Time // of the last search for ended objects, by the database's clock
	after   string    // the last copy that such a search has examined in its turn

	recounted string // the last copy of a full page of recounts
}

// Run collects until ctx ends. An unreachable store does not delay the work on hosts.
func (gc *Collector) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() {
		gc.Service.repeat(ctx, "paddock_master_spares", "failed to remove saved state from a host", gc.cleanHosts)
	})
	loops.Go(func() {
		gc.Service.repeat(ctx, "paddock_master_shares", "failed to count the bytes that durable copies share", gc.recount)
	})
	loops.Go(func() { gc.Service.keepRuntimesRegularly(ctx) })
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
	if err := svc.checkDelete(ctx, ""); err != nil {
		return ignore.Error(err, fault.DeletionSuspended)
	}
	var ended []sandbox.Copy
	var hosts []host.ID
	var page []string
	var now time.Time
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		recent, err := durabledb.EndedSince(ctx, tx, now.Add(-min(now.Sub(gc.endedAt), maxCatchUp)-lookBack))
		if err != nil {
			return err
		}
		if page, err = durabledb.IDsAfter(ctx, tx, gc.after, pageSize); err != nil {
			return err
		}
		if ended, err = durabledb.Ended(ctx, tx, append(recent, page...)); err == nil {
			hosts, err = durabledb.HostsWithSpares(ctx, tx)
		}
		return err
	})
	if err == nil {
		err = inBatches(ctx, svc.DB, ended, func(tx *store.Tx, c sandbox.Copy) error { return release(ctx, tx, c) })
	}
	if err == nil {
		if gc.endedAt, gc.after = now, ""; len(page) == pageSize {
			gc.after = page[pageSize-1]
		}
	}
	errs := make([]error, len(hosts))
	hostconn.Each(hosts, 2, func(i int, id host.ID) { errs[i] = svc.dropSpares(ctx, id) })
	return errors.Join(errors.Join(errs...), err)
}

// release gives up the copies of an object that has ended. One without a copy may have been lost rather than
// deleted, so it gets no tombstone.
func release(ctx context.Context, tx *store.Tx, c sandbox.Copy) error {
	if err := durabledb.Lock(ctx, tx, c.Object); err != nil {
		return err
	}
	if now, err := durabledb.Get(ctx, tx, c.ID); err != nil || now.Manifest != c.Manifest { // a recovery or Erase came first
		return err
	}
	if c.Manifest == "" {
		return durabledb.Delete(ctx, tx, c.ID)
	}
	if err := durabledb.Erase(ctx, tx, c.ID); err != nil {
		return err
	}
	return audit.Record(audit.For(audit.AsComponent(ctx, "collector"), c.Tenant), tx, audit.ActionStateErase, c.ID, "kind", string(c.Kind), "reason", "ended")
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
	svc := gc.Service
	if time.Since(gc.comparedAt) >= chunkIntervals*svc.Interval {
		if err := svc.compareIfUsed(ctx); err != nil {
			return err
		}
		if gc.comparedAt = time.Now(); svc.surveyed.Load() != nil && !svc.advanced.Load() {
			svc.advanceStore(ctx)
		}
	}
	var err error
	if time.Since(gc.auditedAt) >= min(auditIntervals*svc.Interval, svc.Retention) {
		if err = svc.Audit(ctx); err == nil {
			gc.auditedAt = time.Now()
		}
	}
	return errors.Join(err, ignore.Error(gc.collect(ctx), fault.DeletionSuspended))
}

// collect advances each unused manifest by one status, and frees the chunks of the deleted ones.
func (gc *Collector) collect(ctx context.Context) error {
	svc := gc.Service
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]durabledb.Manifest, error) {
		return durabledb.Unpublished(ctx, tx, tx.Now.Add(-svc.Retention))
	})
	if err != nil {
		return err
	}
	erased := map[string]bool{}
	for _, m := range list { // also while nothing may be deleted
		if m.Status == durabledb.Erased && !erased[m.Object] {
			if err := svc.putTombstone(ctx, m.Object); err != nil {
				return err
			}
			erased[m.Object] = true
		}
	}
	allowed := sync.OnceValues(func() (guardedStore, error) {
		s, err := svc.openStore(ctx)
		if err == nil {
			err = s.CheckDelete(ctx)
		}
		return s, err
	})
	var deleted []string
	for _, m := range list {
		if m.Status == durabledb.Deleted {
			deleted = append(deleted, m.Name)
		} else if err := gc.advance(ctx, m, allowed); err != nil {
			return err
		}
	}
	// A later pass frees the chunks that an upload in progress protected.
	since := int64(time.Since(gc.collectedAt) / svc.Interval)
	if since < chunkIntervals || len(deleted) == 0 && (svc.surveyed.Load() == nil || since < auditIntervals) {
		return nil
	}
	if _, err := allowed(); err != nil {
		return err
	}
	if err := gc.deleteRemains(ctx); err != nil {
		svc.Log.WarnContext(ctx, "failed to search the object store for the remains of removed copies; will retry", slog.String("error", err.Error()))
	}
	_, err = svc.Transfer.Collect(ctx)
	if gc.collectedAt = time.Now(); err != nil {
		return err
	}
	return inBatches(ctx, svc.DB, deleted, func(tx *store.Tx, name string) error { return durabledb.ForgetManifest(ctx, tx, name) })
}

// deleteRemains repeats, once a day, the removals whose record the store has lost. A copy that lost only its
// manifest still has a row, and keeps its packs.
func (gc *Collector) deleteRemains(ctx context.Context) error {
	if time.Since(gc.remainsAt) < chunks.EraseAfter {
		return nil
	}
	svc := gc.Service
	names, err := svc.Transfer.Remains(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		m, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (durabledb.Manifest, error) { return durabledb.GetManifest(ctx, tx, name) })
		if err == nil && (m.Status == "" || m.Status == durabledb.Deleted) {
			err = svc.Transfer.Requeue(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	gc.remainsAt = time.Now()
	return nil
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

// advance retires an abandoned upload, or deletes a manifest that is due.
func (gc *Collector) advance(ctx context.Context, m durabledb.Manifest, allowed func() (guardedStore, error)) error {
	svc := gc.Service
	if m.Status == durabledb.Erased {
		return nil
	}
	if m.Status == durabledb.Uploading {
		return svc.ifIdle(ctx, []string{m.Lock}, func(ctx context.Context) error {
			if _, err := allowed(); err != nil {
				return err
			}
			return gc.retire(ctx, m)
		})
	}
	s, err := allowed()
	if err != nil {
		return err
	}
	if m.Status == durabledb.Replaced {
		var expired bool
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			expired, err = expire(ctx, tx, m.Name)
			return err
		})
		if err != nil || !expired {
			return err
		}
	}
	if err := svc.Transfer.Delete(ctx, m.Name); err != nil {
		return err
	}
	if err := s.Remove(ctx, m.Name); err != nil {
		return err
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		_, err := durabledb.MoveManifest(ctx, tx, m.Name, durabledb.Retired, durabledb.Deleted)
		return err
	})
}
