package templatecenter

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// beginStore records the intent to remove what a build is about to store, unless the master registers it.
// If the store has the image already and the database does not, the image is not this build's to remove.
// The caller holds the artifact's lock.
func (c *Center) beginStore(ctx context.Context, id template.ArtifactID) error {
	if err := c.guard.BeforeWrite(ctx); err != nil {
		return err
	}
	_, found, err := c.findArtifact(ctx, id)
	if err != nil {
		return err
	}
	if !found {
		for _, key := range []string{objectKey(id), objectKey(id) + chunks.ManifestSuffix} {
			if _, err := c.artifacts.Store.Stat(ctx, key); !errors.Is(err, fault.ArtifactNotFound) {
				return err // after a success, the sweep adds the record
			}
		}
	}
	return c.recordStore(ctx, id, c.artifacts)
}

// removeRemains executes the intent that beginStore recorded, if it still holds, and then forgets it. The
// caller holds the artifact's lock.
func (c *Center) removeRemains(ctx context.Context, id template.ArtifactID) error {
	if needed, err := c.isNeeded(ctx, id); err != nil || needed {
		return err
	}
	if err := c.guard.CheckDelete(ctx); err != nil {
		return err
	}
	identity, err := c.artifacts.Identity(ctx)
	if err != nil {
		return err
	}
	record, inst, err := c.storeRecord(ctx, id)
	if err != nil {
		return err
	}
	if record.Identity == identity && !inst.Voids(record.At) {
		c.log.InfoContext(ctx, "removing the remains of a failed build", slog.String("artifact_id", string(id)))
		defer c.gc.removed.Fire()
		_ = c.abortUploadsOf(ctx, objectKey(id))                      // abortUploads retries
		for _, key := range []string{objectKey(id), receiptKey(id)} { // builds do not write to the legacy directory
			if err := c.artifacts.Remove(ctx, key); err != nil {
				return err
			}
		}
	}
	return c.db.Update(ctx, func(tx *store.Tx) error { return templatedb.DeleteStore(ctx, tx, id) })
}

// sweepRemains cleans up after the builders that crashed between storing and reporting.
func (c *Center) sweepRemains(ctx context.Context) error {
	list, err := store.Read(ctx, c.db, func(tx *store.Tx) ([]template.ArtifactID, error) {
		return templatedb.OrphanStores(ctx, tx, tx.Now.Add(-orphanAfter), sweepLimit)
	})
	errs := []error{err}
	for _, id := range list {
		// If the lock is held, the artifact is being built.
		_, err := c.db.WithLock(ctx, lockOf(id), 0, func(ctx context.Context) error { return c.removeRemains(ctx, id) })
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
