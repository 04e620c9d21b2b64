package workspacedb

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// RunsOnBranch returns the newest of a tenant's runs that publish to a branch, newest first. It scans
// the tenant's runs.
func (u *Unit) RunsOnBranch(ctx context.Context, t workspace.TenantID, branch string) ([]*workspace.Run, error) {
	runs, err := Runs.ordered(ctx, u, 200, "id", `tenant_id = ? AND INSTR(body, ?) > 0 ORDER BY id DESC`, t, `"Branch":"`+bounded(branch)+`"`)
	return slices.DeleteFunc(runs.Items, func(r *workspace.Run) bool { return r.Publication == nil || r.Publication.Branch != branch }), err
}
