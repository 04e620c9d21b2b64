package durabledb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
)

// Status is the status of a manifest. Its values are stored.
type Status string

// The statuses.
const (
	Uploading Status = "uploading" // recorded before the upload, so that a crash leaks nothing
	Published Status = "published" // a copy names it
	Unknown   Status = "unknown"   // found in the object store without a row
	Retired   Status = "retired"   // due for deletion
	Deleted   Status = "deleted"   // its chunks are due for collection
)

// Manifest is the record of a manifest that the object store may have.
type Manifest struct {
	Name   string
	Status Status
	Lock   string // held by its upload
}

// AddManifest stores m, or returns fault.AlreadyExists.
func AddManifest(ctx context.Context, tx *store.Tx, m Manifest) error {
	return tx.Insert(ctx, fault.New(fault.AlreadyExists, "manifest %s", m.Name),
		`INSERT INTO durable_manifest (name, status, lock_name, changed_us) VALUES (?, ?, ?, ?)`, m.Name, string(m.Status), m.Lock, tx.Now.UnixMicro())
}

// MoveManifest changes a manifest's status, and reports whether it was from.
func MoveManifest(ctx context.Context, tx *store.Tx, name string, from, to Status) (bool, error) {
	n, err := tx.Exec(ctx, `UPDATE durable_manifest`+tx.ByKey()+` SET status = ?, changed_us = ? WHERE name = ? AND status = ?`, string(to), tx.Now.UnixMicro(), name, string(from))
	return n > 0, err
}

// Unpublished returns the manifests that no copy names, except for the unknown ones that were found
// after the given time.
func Unpublished(ctx context.Context, tx *store.Tx, foundBefore time.Time) ([]Manifest, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (m Manifest, err error) {
		err = r.Scan(&m.Name, &m.Status, &m.Lock)
		return m, err
	}, `SELECT name, status, lock_name FROM durable_manifest WHERE status IN (?, ?, ?) OR status = ? AND changed_us < ?`,
		string(Uploading), string(Retired), string(Deleted), string(Unknown), foundBefore.UnixMicro())
}

// ForgetManifest removes the row of a deleted manifest.
func ForgetManifest(ctx context.Context, tx *store.Tx, name string) error {
	_, err := tx.Exec(ctx, `DELETE FROM durable_manifest WHERE name = ? AND status = ?`, name, string(Deleted))
	return err
}
