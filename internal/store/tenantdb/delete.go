package tenantdb

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspace"
)

// liveObjects selects, for each kind of object, the rows that keep a tenant from being deleted.
var liveObjects = []struct{ kind, from string }{
	{"templates", `definition WHERE tenant = ?`},
	{"active template jobs", `job WHERE tenant = ? AND state NOT IN ('ready', 'failed')`},
	{"Projects", `project WHERE tenant_id = ? AND hidden = 0 AND state <> '` + string(workspace.ProjectDeleted) + `'`},
	{"Workspaces", `workspace WHERE tenant_id = ? AND state <> '` + string(workspace.Deleted) + `'`},
}

// LiveObjects describes what a tenant still owns, with one entry such as "volumes: 2" for each kind.
func LiveObjects(ctx context.Context, tx *store.Tx, id string) (owned []string, _ error) {
	for _, o := range liveObjects {
		var n int
		if _, err := tx.Row(ctx, `SELECT COUNT(*) FROM `+o.from, []any{id}, &n); err != nil {
			return nil, err
		}
		if n > 0 {
			owned = append(owned, fmt.Sprintf("%s: %d", o.kind, n))
		}
	}
	return owned, nil
}

// Delete marks a tenant that tx has locked as deleted. It revokes the tenant's keys, and removes
// its grants, members, agents and stored secrets.
func Delete(ctx context.Context, tx *store.Tx, id string) error {
	if err := SaveSettings(ctx, tx, Tenant{ID: id}); err != nil {
		return err
	}
	for _, statement := range []string{
		`UPDATE tenant_settings SET deleted_us = ? WHERE tenant_id = ?`,
		`UPDATE api_key SET revoked_us = ? WHERE tenant = ? AND revoked_us = 0`,
	} {
		if _, err := tx.Exec(ctx, statement, tx.Now.UnixMicro(), id); err != nil {
			return err
		}
	}
	for _, table := range []string{"tenant_member", "agent", "model", "git_credential"} {
		if _, err := tx.Exec(ctx, `DELETE FROM `+table+` WHERE tenant_id = ?`, id); err != nil {
			return err
		}
	}
	return nil
}
