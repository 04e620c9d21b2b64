package durabledb

import (
	"cmp"
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Status is the status of a manifest. Its values are stored.
type Status string

// The statuses.
const (
	Uploading Status = "uploading" // recorded before the upload, so that a crash leaks nothing
	Published Status = "published" // a copy names it
	Unknown   Status = "unknown"   // found in the object store without a row; kept for an operator
	Replaced  Status = "replaced"  // kept for a time, because a backup may name it, and while it has readers
	Erased    Status = "erased"    // its object was deleted, and needs a tombstone
	Retired   Status = "retired"   // due for deletion
	Deleted   Status = "deleted"   // its chunks are due for collection
)

// Manifest is the record of a manifest that the object store may have.
type Manifest struct {
	Name   string
	Status Status
	Lock   string // held by its upload
	// Object and Artifact are IDs. They are empty if they are unknown, as for an unreadable manifest.
	Object, Artifact string
	ChangedAt        time.Time // zero in a write: now
}

const selectManifests = `SELECT name, status, lock_name, object_id, artifact_id, changed_us FROM durable_manifest`

func scanManifest(r store.Scanner) (m Manifest, err error) {
	var changed int64
	err = r.Scan(&m.Name, &m.Status, &m.Lock, &m.Object, &m.Artifact, &changed)
	m.ChangedAt = time.UnixMicro(changed)
	return m, err
}

// AddManifest stores m, which has a new name.
func AddManifest(ctx context.Context, tx *store.Tx, m Manifest) error {
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO durable_manifest (name, status, lock_name, object_id, artifact_id, changed_us) VALUES (?, ?, ?, ?, ?, ?)`,
		m.Name, string(m.Status), m.Lock, m.Object, m.Artifact, cmp.Or(m.ChangedAt, tx.Now).UnixMicro())
}

// GetManifest returns a row, or the zero Manifest.
func GetManifest(ctx context.Context, tx *store.Tx, name string) (Manifest, error) {
	m, _, err := store.First(ctx, tx, scanManifest, selectManifests+` WHERE name = ?`, name)
	return m, err
}

// LockManifest is GetManifest, and makes changes of the row wait until tx ends.
func LockManifest(ctx context.Context, tx *store.Tx, name string) (Manifest, error) {
	m, _, err := store.First(ctx, tx, scanManifest, selectManifests+` WHERE name = ?`+tx.ForUpdate(), name)
	return m, err
}

// Manifests returns all rows, by name.
func Manifests(ctx context.Context, tx *store.Tx) (map[string]Manifest, error) {
	list, err := store.Collect(ctx, tx, scanManifest, selectManifests)
	byName := make(map[string]Manifest, len(list))
	for _, m := range list {
		byName[m.Name] = m
	}
	return byName, err
}

// ClaimUnknown stores m and returns true, if its row is missing, unknown or that of an unfinished upload.
func ClaimUnknown(ctx context.Context, tx *store.Tx, m Manifest) (bool, error) {
	if _, err := tx.Exec(ctx, `DELETE FROM durable_manifest WHERE name = ? AND status IN (?, ?)`, m.Name, string(Unknown), string(Uploading)); err != nil {
		return false, err
	}
	if other, err := GetManifest(ctx, tx, m.Name); err != nil || other.Name != "" {
		return false, err
	}
	err := AddManifest(ctx, tx, m)
	return err == nil, err
}

// MoveManifest changes a manifest's status, and reports whether it was from.
func MoveManifest(ctx context.Context, tx *store.Tx, name string, from, to Status) (bool, error) {
	n, err := tx.Exec(ctx, `UPDATE durable_manifest`+tx.ByKey("durable_manifest")+` SET status = ?, changed_us = ? WHERE name = ? AND status = ?`, string(to), tx.Now.UnixMicro(), name, string(from))
	return n > 0, err
}

// EndRetention lets a replaced manifest go as soon as it has no readers.
func EndRetention(ctx context.Context, tx *store.Tx, name string) error {
	_, err := tx.Exec(ctx, `UPDATE durable_manifest`+tx.ByKey("durable_manifest")+` SET changed_us = 0 WHERE name = ? AND status = ?`, name, string(Replaced))
	return err
}

// Unpublished returns the manifests that no copy names, except for the unknown ones, and the replaced ones
// that have readers or were replaced after the given time.
func Unpublished(ctx context.Context, tx *store.Tx, replacedBefore time.Time) ([]Manifest, error) {
	return store.Collect(ctx, tx, scanManifest, selectManifests+` WHERE status IN (?, ?, ?, ?)
		UNION ALL `+selectManifests+tx.ByIndex("durable_manifest_changed")+` WHERE status = ? AND changed_us < ?
		AND NOT EXISTS (`+sandboxdb.LiveReaders+` AND r.manifest = durable_manifest.name)`,
		string(Uploading), string(Erased), string(Retired), string(Deleted), string(Replaced), replacedBefore.UnixMicro())
}

// MarkBypassed follows the install of an object's copy. After WaiveNewer, it sets the Lock of the later, unknown
// copies to Abandoned, because the object now has two histories.
func MarkBypassed(ctx context.Context, tx *store.Tx, id string) error {
	m, found, err := store.First(ctx, tx, scanManifest, selectManifests+` WHERE name = (SELECT manifest FROM durable_copy WHERE id = ? AND host_generation = 0)`, id)
	if found {
		_, err = tx.Exec(ctx, `UPDATE durable_manifest SET lock_name = ? WHERE object_id = ? AND status = ? AND changed_us > ?`, Abandoned, id, string(Unknown), m.ChangedAt.UnixMicro())
	}
	return err
}

// ForgetManifest removes the row of a deleted manifest.
func ForgetManifest(ctx context.Context, tx *store.Tx, name string) error {
	_, err := tx.Exec(ctx, `DELETE FROM durable_manifest WHERE name = ? AND status = ?`, name, string(Deleted))
	return err
}
