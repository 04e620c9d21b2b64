package tenantdb

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/store"
)

// ObjectsAfter returns a page of the keys of all tenants' recorded objects. A key is KIND/TENANT/NAME.
func ObjectsAfter(ctx context.Context, tx *store.Tx, key string, limit int) ([]string, error) {
	_, rest, _ := strings.Cut(key, "/")
	owner, _, _ := strings.Cut(rest, "/")
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT object_key FROM stored_object
		WHERE tenant_id >= ? AND (tenant_id > ? OR object_key > ?) ORDER BY tenant_id, object_key LIMIT ?`, owner, owner, key, limit)
}
