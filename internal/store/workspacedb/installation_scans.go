package workspacedb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// LiveRuns scans the runs of all tenants that are not deleted.
func LiveRuns() Scan[workspace.Run] { return Runs.scan(`deleted = 0`) }

// RunsWithMCP scans the runs of all tenants whose stored MCP servers do not begin with prefix.
// Unlike other scans, it skips damaged rows.
func RunsWithMCP(prefix string) Scan[workspace.Run] {
	const field = `"MCP":"`
	return func(ctx context.Context, u *Unit, p Page) (List[*workspace.Run], error) {
		return Runs.page(ctx, u, p, `INSTR(body, ?) > 0 AND INSTR(body, ?) = 0 AND INSTR(body, ?) = 0`, field, field+prefix, field+`[]"`)
	}
}

// LiveProjects scans the Projects of all tenants that are neither deleted nor hidden.
func LiveProjects() Scan[workspace.Project] {
	return Projects.scan(`state <> ? AND hidden = 0`, workspace.ProjectDeleted)
}

// LivePlugins scans the catalogs of all tenants.
func LivePlugins() Scan[workspace.CatalogEntry] { return Catalog.scan(`1 = 1`) }

// LiveAgents scans the added agents of all tenants.
func LiveAgents() Scan[workspace.Agent] { return Agents.scan(`1 = 1`) }
