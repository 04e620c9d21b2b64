package tenantdb

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Storage is a tenant's use of the artifact store and the object store, in bytes.
type Storage struct {
	Templates    int64 // each artifact once
	BuildUploads int64 // without cached steps
	Objects      int64 // uploads and Revisions of the Workspace API
	SavedState   int64 // durable copies and the earlier versions that have readers, before compression

	Limit int64 // 0: none
	name  string
}

// Used returns what counts against the quota.
func (s Storage) Used() int64 { return s.Templates + s.BuildUploads + s.Objects + s.SavedState }

// StorageOf sums a tenant's use. owner names the tenant in the master's tables, and differs from id
// only for the operator's tenant.
func StorageOf(ctx context.Context, tx *store.Tx, owner string, id tenant.ID) (s Storage, err error) {
	if s.Templates, err = templatedb.TenantBytes(ctx, tx, owner); err != nil {
		return s, err
	}
	copies, err := sandboxdb.StoredBytes(ctx, tx, owner)
	if err != nil {
		return s, err
	}
	_, err = tx.Row(ctx, `SELECT
		(SELECT COALESCE(SUM(size_bytes), 0) FROM template_upload WHERE tenant = ? AND used_us > 0 AND COALESCE(ref, '') NOT LIKE '`+template.StepPrefix+`%'),
		(SELECT COALESCE(SUM(size_bytes), 0) FROM stored_object WHERE tenant_id = ?),
		(SELECT COALESCE(SUM(m.size_bytes), 0) FROM volume v JOIN durable_manifest m ON m.object_id = v.id
			WHERE v.tenant = ? AND m.status = 'replaced' AND EXISTS (`+sandboxdb.LiveReaders+` AND r.manifest = m.name))`,
		[]any{[]byte(owner), id, []byte(owner)}, &s.BuildUploads, &s.Objects, &s.SavedState)
	s.SavedState += copies
	return s, err
}

// LockStorage returns a tenant's use and limit, and makes other callers wait until tx ends. For a
// tenant without a limit it locks nothing and returns the zero Storage.
func LockStorage(ctx context.Context, tx *store.Tx, id string) (Storage, error) {
	if id == tenant.OperatorOwner {
		return Storage{}, nil
	}
	t, err := OfOwner(ctx, tx, id)
	if err != nil || t.Quota.StorageBytes == 0 {
		return Storage{}, ignore.Error(err, fault.TenantNotFound)
	}
	if err := sandboxdb.LockQuota(ctx, tx, id); err != nil {
		return Storage{}, err
	}
	s, err := StorageOf(ctx, tx, id, t.ID)
	s.Limit, s.name = t.Quota.StorageBytes, t.Slug
	return s, err
}

// Fit returns fault.QuotaExceeded unless the quota has room for more bytes.
func (s Storage) Fit(more int64) error {
	if s.Limit == 0 || more <= 0 || more <= s.Limit-s.Used() {
		return nil
	}
	return s.exceeded("the request needs " + formatSize(more) + " more")
}

// CheckStorage admits work whose size is not known yet, unless the tenant's quota is used up.
func CheckStorage(ctx context.Context, tx *store.Tx, id string) error {
	s, err := LockStorage(ctx, tx, id)
	if err == nil && s.Limit > 0 && s.Used() >= s.Limit {
		return s.exceeded("nothing is left")
	}
	return err
}

func (s Storage) exceeded(why string) error {
	if s.SavedState > 0 {
		why = formatSize(s.SavedState) + " for durable sandboxes, snapshots and volumes; " + why
	}
	return &fault.Error{
		Code: fault.QuotaExceeded,
		Message: fmt.Sprintf(`tenant %s would exceed its quota "storage": the limit is %s, it uses %s for templates and %s for uploads and Revisions, and %s`,
			s.name, formatSize(s.Limit), formatSize(s.Templates), formatSize(s.BuildUploads+s.Objects), why),
		Remedy: "delete templates, runs or saved state, or ask the operator to raise the quota with `paddock tenant set --max-storage`",
	}
}

func formatSize(n int64) string {
	if n == 0 {
		return "0"
	}
	return sandbox.FormatBytes(n)
}
