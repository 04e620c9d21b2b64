package tenantdb

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// LiveObjects describes what a tenant still owns, with one entry such as "volumes: 2" for each kind.
// It reads the tables of all layers, so the result does not depend on the roles of this process.
func LiveObjects(ctx context.Context, tx *store.Tx, id tenant.ID) (owned []string, _ error) {
	owner := []byte(id) // the master's tables store it as bytes, and SQLite does not compare those with text
	for _, o := range []struct {
		kind, from string
		tenant     any
	}{
		{"sandboxes", `sandbox WHERE tenant = ? AND state <> '` + string(sandbox.Terminated) + `'`, owner},
		{"snapshots", `snapshot WHERE tenant = ? AND state <> '` + string(sandbox.SnapGone) + `'`, owner},
		{"volumes", `volume WHERE tenant = ?`, owner},
		{"templates", fmt.Sprintf(`definition WHERE tenant = ? AND image_ref <> x'%x'`, template.BuildSandboxImage), owner}, // the master sweeps those
		{"active template jobs", `job WHERE tenant = ? AND state NOT IN ('ready', 'failed')`, owner},
		{"Projects", `project WHERE tenant_id = ? AND hidden = 0 AND state <> 'deleted'`, id},
		{"Workspaces", `workspace WHERE tenant_id = ? AND state <> 'deleted'`, id},
	} {
		var n int
		if _, err := tx.Row(ctx, `SELECT COUNT(*) FROM `+o.from, []any{o.tenant}, &n); err != nil {
			return nil, err
		}
		if n > 0 {
			owned = append(owned, fmt.Sprintf("%s: %d", o.kind, n))
		}
	}
	return owned, nil
}

// Delete marks a tenant that tx has locked as deleted. It revokes the tenant's keys, and removes
// its grants, members, agents, webhooks and stored secrets. The template center removes its retired uploads.
func Delete(ctx context.Context, tx *store.Tx, id tenant.ID) error {
	if err := SaveSettings(ctx, tx, tenant.Tenant{ID: id}); err != nil {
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
	if _, err := tx.Exec(ctx, `UPDATE template_upload SET ref = NULL, used_us = 0 WHERE tenant = ?`, []byte(id)); err != nil {
		return err
	}
	for _, table := range []string{"tenant_member", "agent", "model", "git_credential", "tenant_authority", "tenant_secret", "webhook", "event_budget"} {
		if _, err := tx.Exec(ctx, `DELETE FROM `+table+` WHERE tenant_id = ?`, id); err != nil {
			return err
		}
	}
	return nil
}
