package templatedb

import (
	"context"
	"database/sql"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// An upload's row is written before its data and removed after it, so no data is without a row.
// A retired row has no reference and a time of use of zero.

const uploadColumns = `object_key, tenant, COALESCE(ref, ''), sha256, size_bytes, used_us`

func scanUpload(r store.Scanner) (u template.Upload, err error) {
	var used int64
	err = r.Scan(&u.Key, &u.Tenant, &u.Ref, &u.SHA256, &u.Size, &used)
	u.UsedAt = time.UnixMicro(used)
	return u, err
}

// NoUpload returns the error for an upload that the tenant does not have.
func NoUpload(ref string) error { return fault.New(fault.UploadNotFound, "upload %.200s", ref) }

// UseUpload returns a tenant's upload and restarts its time to live.
func UseUpload(ctx context.Context, tx *store.Tx, tenant, ref string) (template.Upload, error) {
	u, found, err := store.First(ctx, tx, scanUpload, `SELECT `+uploadColumns+` FROM template_upload WHERE tenant = ? AND ref = ?`+tx.ForUpdate(), []byte(tenant), ref)
	if err != nil {
		return u, err
	}
	if !found {
		return u, NoUpload(ref)
	}
	u.UsedAt = tx.Now
	return u, TouchUpload(ctx, tx, u.Key)
}

// TouchUpload records a use of an upload, unless it is retired.
func TouchUpload(ctx context.Context, tx *store.Tx, key string) error {
	_, err := tx.Exec(ctx, `UPDATE template_upload SET used_us = ? WHERE object_key = ? AND used_us > 0`, tx.Now.UnixMicro(), key)
	return err
}

// TenantUploads returns the uploads that count against a tenant's quota, including arriving ones.
func TenantUploads(ctx context.Context, tx *store.Tx, tenant string) ([]template.Upload, error) {
	return store.Collect(ctx, tx, scanUpload, `SELECT `+uploadColumns+` FROM template_upload WHERE tenant = ? AND used_us > 0`, []byte(tenant))
}

// OldestActiveJob returns when the oldest of a tenant's unfinished jobs was submitted, or the
// current time if there is none.
func OldestActiveJob(ctx context.Context, tx *store.Tx, tenant string) (time.Time, error) {
	var at sql.NullInt64
	_, err := tx.Row(ctx, `SELECT MIN(created_us) FROM job WHERE tenant = ? AND state IN ('queued', 'building')`, []any{[]byte(tenant)}, &at)
	if err != nil || !at.Valid {
		return tx.Now, err
	}
	return time.UnixMicro(at.Int64), nil
}

// BeginUpload adds the row of an upload whose data is about to arrive.
func BeginUpload(ctx context.Context, tx *store.Tx, u template.Upload) error {
	return tx.Insert(ctx, nil, `INSERT INTO template_upload (object_key, tenant, sha256, size_bytes, used_us) VALUES (?, ?, '', ?, ?)`, u.Key, []byte(u.Tenant), u.Size, tx.Now.UnixMicro())
}

// FinishUpload gives a stored upload its reference, and retires the one that had it.
func FinishUpload(ctx context.Context, tx *store.Tx, u template.Upload) error {
	if _, err := tx.Exec(ctx, `UPDATE template_upload SET ref = NULL, used_us = 0 WHERE tenant = ? AND ref = ? AND object_key <> ?`, []byte(u.Tenant), u.Ref, u.Key); err != nil {
		return err
	}
	n, err := tx.ExecUnique(ctx, store.ErrLostRace, `UPDATE template_upload SET ref = ?, sha256 = ?, used_us = ? WHERE object_key = ? AND used_us > 0`, u.Ref, u.SHA256, tx.Now.UnixMicro(), u.Key)
	if err == nil && n == 0 {
		return fault.New(fault.StateConflict, "upload %s was abandoned before it was complete", u.Ref)
	}
	return err
}

// RetireUpload makes an upload unreachable and frees its quota, unless it was used after usedBy.
func RetireUpload(ctx context.Context, tx *store.Tx, key string, usedBy time.Time) (retired bool, err error) {
	n, err := tx.Exec(ctx, `UPDATE template_upload SET ref = NULL, used_us = 0 WHERE object_key = ? AND used_us <= ?`, key, usedBy.UnixMicro())
	return n > 0, err
}

// ExpiredUploads returns the uploads last used before usedBefore that no unfinished job can need,
// and those without a reference that were last used before abandonedBefore.
func ExpiredUploads(ctx context.Context, tx *store.Tx, usedBefore, abandonedBefore time.Time, limit int) ([]template.Upload, error) {
	return store.Collect(ctx, tx, scanUpload, `SELECT `+uploadColumns+` FROM template_upload u WHERE (ref IS NULL AND used_us < ?) OR (ref IS NOT NULL AND used_us < ?
		AND NOT EXISTS (SELECT 1 FROM job j WHERE j.tenant = u.tenant AND j.state IN ('queued', 'building') AND j.created_us <= u.used_us)) ORDER BY used_us LIMIT ?`,
		abandonedBefore.UnixMicro(), usedBefore.UnixMicro(), limitOf(limit))
}

// RemoveUpload removes the row of a retired upload.
func RemoveUpload(ctx context.Context, tx *store.Tx, key string) error {
	_, err := tx.Exec(ctx, `DELETE FROM template_upload WHERE object_key = ? AND used_us = 0`, key)
	return err
}

// UploadKeys returns the store keys of all uploads.
func UploadKeys(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT object_key FROM template_upload`)
}
