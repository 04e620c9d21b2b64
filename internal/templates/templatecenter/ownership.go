package templatecenter

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// The template center's actions in the audit log.
const (
	actionArtifactDelete  = "artifact.delete"
	actionArtifactDiscard = "artifact.discard"
	actionUploadExpire    = "upload.expire"
	actionUploadEvict     = "upload.evict"
	actionUploadLost      = "upload.lost"
	actionUploadDiscard   = "upload.discard"
)

func auditDeletion(ctx context.Context, tx *store.Tx, action, tenant, subject string, size int64) error {
	return templatedb.AddAudit(ctx, tx, template.AuditEntry{
		Tenant: tenant, Actor: "collector", Action: action, Subject: subject, Detail: map[string]string{"bytes": strconv.FormatInt(size, 10)},
	})
}

// markedStore is the artifact store as its guard sees it.
type markedStore struct {
	blob.Owned
	db *store.Store
}

// SetOwner first moves the store records here if the store is a copy, which only the old mark reveals.
// Otherwise an artifact that the copy lacks could never be reported as lost.
func (s markedStore) SetOwner(ctx context.Context, name string, note []byte) error {
	old, _, err := installation.Peek(ctx, s.db, s.Owned)
	if err == nil {
		err = s.CheckName(ctx, name)
	}
	if err == nil && old.Name != "" && old.Name != name {
		err = s.db.Update(ctx, func(tx *store.Tx) error {
			return templatedb.RenameStore(ctx, tx, strings.TrimPrefix(old.Name, artifact.LocationPrefix), strings.TrimPrefix(name, artifact.LocationPrefix))
		})
	}
	if err != nil {
		return err
	}
	return s.Owned.SetOwner(ctx, name, note)
}

var objectKeyPattern = lazyregexp.New(`^(rfs-[0-9a-f]{24})\.(ext4|ext4\.manifest|receipt\.json)$`)

// inventory has the total size and the latest change of artifacts, by ID, and of uploads, by key.
type inventory map[string]blob.Info

func (c *Center) listStore(ctx context.Context) (inventory, error) {
	all := inventory{}
	return all, c.artifacts.List(ctx, "", func(key string, i blob.Info) error {
		if m := objectKeyPattern.FindStringSubmatch(key); m != nil {
			key = m[1]
		} else if !uploadKeyPattern.MatchString(key) {
			return nil
		}
		if i.Size += all[key].Size; i.Modified.Before(all[key].Modified) {
			i.Modified = all[key].Modified
		}
		all[key] = i
		return nil
	})
}

// dropKnown leaves what the database has no record of. A record precedes its data, so tx must begin after
// the listing.
func (all inventory) dropKnown(ctx context.Context, tx *store.Tx) error {
	artifacts, err := templatedb.KnownArtifacts(ctx, tx)
	if err != nil {
		return err
	}
	uploads, err := templatedb.UploadKeys(ctx, tx)
	for _, name := range append(artifacts, uploads...) {
		delete(all, name)
	}
	return err
}

// recognize reports whether the database wrote something in the store, or knows everything in it. One
// familiar artifact is not enough, because every installation gives the same image the same ID.
func (c *Center) recognize(ctx context.Context) (bool, error) {
	identity, err := c.artifacts.Identity(ctx)
	if err != nil {
		return false, err
	}
	all, err := c.listStore(ctx)
	if err != nil {
		return false, err
	}
	return store.Read(ctx, c.db, func(tx *store.Tx) (bool, error) {
		written, err := templatedb.ArtifactsInStore(ctx, tx, identity)
		if err != nil {
			return false, err
		}
		uploads, err := templatedb.UploadKeys(ctx, tx)
		if err != nil || slices.ContainsFunc(append(written, uploads...), func(name string) bool { _, ok := all[name]; return ok }) {
			return err == nil, err
		}
		err = all.dropKnown(ctx, tx)
		return len(all) == 0, err
	})
}

// A store with more than minPacedListing objects is listed at most once in timePerListed for each.
const (
	minPacedListing = 1000
	timePerListed   = 30 * time.Millisecond
)

// listing is when the steps that read all artifacts are due again, unless an operator discards data.
type listing struct{ next, discardBefore time.Time }

func (l listing) due() bool { return !time.Now().Before(l.next) }

// sweepUnknown removes the data without a row that an operator has discarded, and reports the rest.
func (c *Center) sweepUnknown(ctx context.Context, discardBefore time.Time) error {
	unknown, err := c.listStore(ctx)
	listed := len(unknown)
	if err == nil {
		err = c.db.View(ctx, func(tx *store.Tx) error { return unknown.dropKnown(ctx, tx) })
	}
	if err != nil {
		return err
	}
	var kept, size int64
	for name, i := range unknown {
		switch discarded := i.Modified.Before(discardBefore); {
		case discarded && uploadKeyPattern.MatchString(name):
			err = errors.Join(err, c.discardUnknownUpload(ctx, name, i.Size))
		case discarded:
			err = errors.Join(err, c.discardUnknownArtifact(ctx, template.ArtifactID(name), i.Size))
		default:
			kept, size = kept+1, size+i.Size
		}
	}
	if err == nil && listed > minPacedListing {
		c.listing = listing{time.Now().Add(time.Duration(listed) * timePerListed), discardBefore}
	}
	if c.unknown.Swap(kept) != kept && kept > 0 {
		c.log.InfoContext(ctx, "keeping artifacts and uploads that the database does not know; `paddock recover --discard` deletes them", slog.Int64("count", kept), slog.Int64("bytes", size))
	}
	return err
}

func (c *Center) discardUnknownUpload(ctx context.Context, key string, size int64) error {
	if err := c.db.Update(ctx, func(tx *store.Tx) error { return auditDeletion(ctx, tx, actionUploadDiscard, "", key, size) }); err != nil {
		return err
	}
	return c.artifacts.Remove(ctx, key)
}

func (c *Center) discardUnknownArtifact(ctx context.Context, id template.ArtifactID, size int64) error {
	_, err := c.db.WithLock(ctx, lockOf(id), 0, func(ctx context.Context) error {
		if needed, err := c.isNeeded(ctx, id); err != nil || needed {
			return err
		}
		err := c.db.Update(ctx, func(tx *store.Tx) error {
			return errors.Join(templatedb.PutTombstone(ctx, tx, id), auditDeletion(ctx, tx, actionArtifactDiscard, "", string(id), size))
		})
		if err != nil {
			return err
		}
		return c.discard(ctx, id)
	})
	return err
}

// isNeeded reports whether an artifact has a row or a user. Recovered state can use one that has no row.
func (c *Center) isNeeded(ctx context.Context, id template.ArtifactID) (bool, error) {
	if _, found, err := c.findArtifact(ctx, id); err != nil || found {
		return true, err
	}
	n, err := store.Read(ctx, c.db, func(tx *store.Tx) (int64, error) { return templatedb.ArtifactReferences(ctx, tx, id) })
	return n > 0, err
}
