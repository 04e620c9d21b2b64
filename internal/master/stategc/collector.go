// Package stategc deletes saved state that nothing needs any more, from the object store and from hosts.
// It deletes only what a row marks as unneeded, and nothing while deletion is suspended.
package stategc

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxCatchUp limits how far back the Collector searches for ended objects after a start or a suspension. Its slow pass
// over all copies finds the older ones.
const maxCatchUp = 10 * time.Minute

// Collector removes the copies of deleted objects and the remains of transfers, and compares the object
// store with the database.
type Collector struct {
	DB      *masterdb.DB
	Log     *slog.Logger
	Copies  *copies.Service
	Holders *holders.Service

	comparedAt, collectedAt, auditedAt, remainsAt time.Time

	endedAt time.Time // the time of the last search for ended objects, by the database's clock
	after   string    // where the slow pass over all copies continues

	recounted string // where the next page of recounts begins
}

// Run collects until ctx ends. An unreachable store does not delay the work on hosts.
func (gc *Collector) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() {
		gc.repeat(ctx, "paddock_master_spares", "failed to remove saved state from a host", gc.cleanHosts)
	})
	loops.Go(func() {
		gc.repeat(ctx, "paddock_master_shares", "failed to count the bytes that durable copies share", gc.recount)
	})
	gc.repeat(ctx, "paddock_master_copies", "failed to collect saved state in the object store", gc.cleanStore)
	loops.Wait()
}

// repeat runs a step at each interval, on one master at a time.
func (gc *Collector) repeat(ctx context.Context, lock, failure string, step func(context.Context) error) {
	periodic.Run(ctx, gc.Copies.Interval, func(ctx context.Context) {
		if _, err := gc.DB.WithLock(ctx, lock, 0, step); err != nil && ctx.Err() == nil {
			gc.Log.WarnContext(ctx, failure+"; will retry", slog.String("error", err.Error()))
		}
	})
}

func (gc *Collector) recount(ctx context.Context) (err error) {
	gc.recounted, err = gc.Copies.Recount(ctx, gc.recounted)
	return err
}

func (gc *Collector) cleanHosts(ctx context.Context) error {
	if err := gc.Copies.CheckDelete(ctx, ""); err != nil {
		return ignore.Error(err, fault.DeletionSuspended)
	}
	var ended []sandbox.Copy
	var hosts []host.ID
	var page []string
	var now time.Time
	err := gc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		recent, err := durabledb.EndedSince(ctx, tx, now.Add(-min(now.Sub(gc.endedAt), maxCatchUp)-copies.LookBack))
		if err != nil {
			return err
		}
		if page, err = durabledb.IDsAfter(ctx, tx, gc.after, copies.PageSize); err != nil {
			return err
		}
		if ended, err = durabledb.Ended(ctx, tx, append(recent, page...)); err == nil {
			hosts, err = durabledb.HostsWithSpares(ctx, tx)
		}
		return err
	})
	if err == nil {
		err = copies.InBatches(ctx, gc.DB, ended, func(tx *store.Tx, c sandbox.Copy) error { return release(ctx, tx, c) })
	}
	if err == nil {
		gc.endedAt = now
		gc.after = ""
		if len(page) == copies.PageSize {
			gc.after = page[copies.PageSize-1]
		}
	}
	errs := make([]error, len(hosts))
	hostconn.Each(hosts, 2, func(i int, id host.ID) { errs[i] = gc.Holders.DropSpares(ctx, id) })
	return errors.Join(errors.Join(errs...), err)
}

// release gives up the copies of an object that has ended. An object without a copy may have been lost rather than
// deleted, so it gets no tombstone.
func release(ctx context.Context, tx *store.Tx, c sandbox.Copy) error {
	if err := durabledb.Lock(ctx, tx, c.Object); err != nil {
		return err
	}
	// A recovery or a user's delete may have changed the copy since it was listed.
	if now, err := durabledb.Get(ctx, tx, c.ID); err != nil || now.Manifest != c.Manifest {
		return err
	}
	if c.Manifest == "" {
		return durabledb.Delete(ctx, tx, c.ID)
	}
	if err := durabledb.Erase(ctx, tx, c.ID); err != nil {
		return err
	}
	return audit.Record(audit.For(audit.AsComponent(ctx, "collector"), c.Tenant),
		tx, audit.ActionStateErase, c.ID, "kind", string(c.Kind), "reason", "ended")
}

func (gc *Collector) cleanStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gc.Copies.Timeout)
	defer cancel()
	if time.Since(gc.comparedAt) >= copies.ChunkIntervals*gc.Copies.Interval {
		if err := gc.Copies.RefreshMark(ctx); err != nil {
			return err
		}
		gc.comparedAt = time.Now()
	}
	var err error
	if time.Since(gc.auditedAt) >= min(copies.AuditIntervals*gc.Copies.Interval, gc.Copies.Retention) {
		if err = gc.Copies.Audit(ctx); err == nil {
			gc.auditedAt = time.Now()
		}
	}
	return errors.Join(err, ignore.Error(gc.collect(ctx), fault.DeletionSuspended))
}

// collect advances each unused manifest by one status, and frees the chunks of the deleted ones.
func (gc *Collector) collect(ctx context.Context) error {
	list, err := store.Read(ctx, gc.DB, func(tx *store.Tx) ([]durabledb.Manifest, error) {
		return durabledb.Unpublished(ctx, tx, tx.Now.Add(-gc.Copies.Retention))
	})
	if err != nil {
		return err
	}
	erased := map[string]bool{}
	for _, m := range list { // Tombstones are written even while nothing may be deleted.
		if m.Status == durabledb.Erased && !erased[m.Object] {
			if err := gc.Copies.PutTombstone(ctx, m.Object); err != nil {
				return err
			}
			erased[m.Object] = true
		}
	}
	allowed := sync.OnceValues(func() (copies.GuardedStore, error) {
		s, err := gc.Copies.OpenStore(ctx)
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
	// Chunks are also collected now and then without a new deletion, because an upload in progress may have protected
	// some last time.
	since := int64(time.Since(gc.collectedAt) / gc.Copies.Interval)
	if since < copies.ChunkIntervals || len(deleted) == 0 && (!gc.Copies.StoreCompared() || since < copies.AuditIntervals) {
		return nil
	}
	if _, err := allowed(); err != nil {
		return err
	}
	if err := gc.deleteRemains(ctx); err != nil {
		gc.Log.WarnContext(ctx, "failed to search the object store for the remains of removed copies; will retry",
			slog.String("error", err.Error()))
	}
	_, err = gc.Copies.Transfer.Collect(ctx)
	gc.collectedAt = time.Now()
	if err != nil {
		return err
	}
	return copies.InBatches(ctx, gc.DB, deleted, func(tx *store.Tx, name string) error { return durabledb.ForgetManifest(ctx, tx, name) })
}

// deleteRemains runs once a day, and repeats the removals of copies that the store has only partly carried out. A copy
// that has lost only its manifest still has a row, so it keeps its packs.
func (gc *Collector) deleteRemains(ctx context.Context) error {
	if time.Since(gc.remainsAt) < chunks.EraseAfter {
		return nil
	}
	names, err := gc.Copies.Transfer.Remains(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		m, err := store.Read(ctx, gc.DB, func(tx *store.Tx) (durabledb.Manifest, error) { return durabledb.GetManifest(ctx, tx, name) })
		if err == nil && (m.Status == "" || m.Status == durabledb.Deleted) {
			err = gc.Copies.Transfer.Requeue(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	gc.remainsAt = time.Now()
	return nil
}

// retire gives up a manifest that was never published. The caller has the lock of its upload.
func (gc *Collector) retire(ctx context.Context, m durabledb.Manifest) error {
	return gc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if ok, err := durabledb.MoveManifest(ctx, tx, m.Name, m.Status, durabledb.Retired); !ok {
			return err
		}
		c, err := durabledb.Get(ctx, tx, strings.TrimPrefix(m.Lock, copies.UploadLock("")))
		if err != nil || c.Manifest != "" || c.Error != "" {
			return err
		}
		return durabledb.RecordFailure(ctx, tx, c.ID, "the upload was interrupted", 0)
	})
}

// advance retires an abandoned upload, or deletes a manifest that is due.
func (gc *Collector) advance(ctx context.Context, m durabledb.Manifest, allowed func() (copies.GuardedStore, error)) error {
	if m.Status == durabledb.Erased {
		return nil
	}
	if m.Status == durabledb.Uploading {
		return gc.Copies.IfIdle(ctx, []string{m.Lock}, func(ctx context.Context) error {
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
		err := gc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			expired, err = expire(ctx, tx, m.Name)
			return err
		})
		if err != nil || !expired {
			return err
		}
	}
	if err := gc.Copies.Transfer.Delete(ctx, m.Name); err != nil {
		return err
	}
	if err := s.Remove(ctx, m.Name); err != nil {
		return err
	}
	return gc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		_, err := durabledb.MoveManifest(ctx, tx, m.Name, durabledb.Retired, durabledb.Deleted)
		return err
	})
}

// expire retires a replaced manifest and returns true, unless a sandbox has begun to mount it read-only. New mounts
// take the same row lock.
func expire(ctx context.Context, tx *store.Tx, name string) (bool, error) {
	m, err := durabledb.LockManifest(ctx, tx, name)
	if err != nil {
		return false, err
	}
	if read, err := sandboxdb.IsRead(ctx, tx, name); read || err != nil {
		return false, err
	}
	if moved, err := durabledb.MoveManifest(ctx, tx, name, durabledb.Replaced, durabledb.Retired); !moved {
		return false, err
	}
	c, err := durabledb.Get(ctx, tx, m.Object)
	if err != nil {
		return false, err
	}
	return true, audit.Record(audit.For(audit.AsComponent(ctx, "collector"), c.Tenant), tx, audit.ActionStateExpire, m.Object, "copy", name)
}
