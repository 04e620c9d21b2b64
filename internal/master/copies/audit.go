package copies

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

const (
	// tombstoneRetentions is how long the store keeps a tombstone, in units of Config.Retention.
	tombstoneRetentions = 30
	removedHostMemory   = 30 * 24 * time.Hour

	missingManifest = "the object store no longer has the copy"
)

// Audit marks the copies that the store lacks, and records the manifests that the database lacks. Both
// arise when one of them is restored from a backup.
func (svc *Service) Audit(ctx context.Context) error {
	if used, err := svc.StoreInUse(ctx); !used || err != nil {
		return err
	}
	// Read the rows first: a copy that is published during the listing must not look missing.
	copies, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]durabledb.StoredCopy, error) { return durabledb.Stored(ctx, tx) })
	if err != nil {
		return err
	}
	if err := svc.Transfer.Check(ctx); err != nil { // Without this check, a missing bucket would mark every copy as missing.
		return err
	}
	s, l, known, err := svc.list(ctx)
	if err != nil {
		return err
	}
	errs := []error{svc.recordUnknown(ctx, s, l, known)}
	for _, stored := range copies {
		c := sandbox.Copy{Object: sandbox.Object{ID: stored.ID}, Manifest: stored.Manifest, Damage: stored.Damage}
		if _, listed := l.Copies[c.Manifest]; listed && c.Damage == missingManifest {
			errs = append(errs, svc.SetDamage(ctx, c, ""))
		} else if !listed && c.Damage == "" {
			errs = append(errs, svc.SetDamage(ctx, c, missingManifest))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return ignore.Error(svc.prune(ctx, s, l), fault.DeletionSuspended)
}

// prune removes the tombstones and records that have outlived their copies, and rows that describe nothing.
func (svc *Service) prune(ctx context.Context, s GuardedStore, l transfer.Listing) error {
	if err := s.CheckDelete(ctx); err != nil {
		return err
	}
	known, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (map[string]durabledb.Manifest, error) { return durabledb.Manifests(ctx, tx) })
	if err != nil {
		return err
	}
	for name, m := range known {
		delete(l.Tombstones, m.Object)
		delete(l.Records, name)
	}
	for id, at := range l.Tombstones {
		if time.Since(at)/tombstoneRetentions > svc.Retention {
			err = errors.Join(err, s.RemoveTombstone(ctx, id))
		}
	}
	for name, at := range l.Records { // A master of 0.3.0 may have deleted only the manifest.
		if _, listed := l.Copies[name]; !listed && time.Since(at) > svc.Retention {
			err = errors.Join(err, s.Remove(ctx, name))
		}
	}
	return errors.Join(err, svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return durabledb.PruneSpares(ctx, tx, tx.Now.Add(-removedHostMemory))
	}))
}
