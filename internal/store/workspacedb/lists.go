package workspacedb

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Page requests at most Limit records after a cursor. An empty cursor selects the first page.
type Page struct {
	After string
	Limit int
}

// List is one page of records. Next is the next page's cursor, or empty on the last page.
type List[T any] struct {
	Items []T
	Next  string
}

// pageBy lists rows ordered by a unique column. It skips damaged rows and those in which the column is
// NULL, so a short page is not necessarily the last.
func (t *Table[I, T]) pageBy(ctx context.Context, u *Unit, p Page, by, where string, args ...any) (List[*T], error) {
	return t.ordered(ctx, u, p.Limit, by, where+` AND `+by+` > ? ORDER BY `+by, append(args, bounded(p.After))...)
}

// ordered reads a page of the rows that rest selects and orders by the column by.
func (t *Table[I, T]) ordered(ctx context.Context, u *Unit, limit int, by, rest string, args ...any) (page List[*T], _ error) {
	seen := 0
	cursors, err := store.Collect(ctx, u.tx, func(s store.Scanner) (cursor string, _ error) {
		var got lookup
		if err := s.Scan(&got.id, &got.rev, &got.value, &cursor); err != nil {
			return "", err
		}
		if seen++; seen > limit {
			return cursor, nil
		}
		err := u.read(t, got.id, got.rev, got.value)
		if err == nil {
			page.Items = append(page.Items, t.Loaded(u, I(got.id)))
		}
		return cursor, IgnoreDamaged(err)
	}, `SELECT id, rev, body, `+by+` FROM `+t.name+` t WHERE `+rest+` LIMIT ?`, append(args, limit+1)...)
	if len(cursors) > limit {
		page.Next = cursors[limit-1]
	}
	return page, err
}

// page lists rows by ID, which is creation order for the IDs that Cloud generates.
func (t *Table[I, T]) page(ctx context.Context, u *Unit, p Page, where string, args ...any) (List[*T], error) {
	return t.pageBy(ctx, u, p, "id", where, args...)
}

// Catalog lists the plugins that a tenant can select.
func (u *Unit) Catalog(ctx context.Context, t workspace.TenantID, p Page) (List[*workspace.CatalogEntry], error) {
	return Catalog.page(ctx, u, p, `tenant_id = ?`, t)
}

// Projects lists a tenant's Projects that are neither deleted nor hidden.
func (u *Unit) Projects(ctx context.Context, t workspace.TenantID, p Page) (List[*workspace.Project], error) {
	return Projects.page(ctx, u, p, `tenant_id = ? AND state <> ? AND hidden = 0`, t, workspace.ProjectDeleted)
}

// VisibleWorkspaces lists a Project's live Workspaces, excluding those of runs.
func (u *Unit) VisibleWorkspaces(ctx context.Context, id workspace.ProjectID, p Page) (List[*workspace.Workspace], error) {
	return Workspaces.page(ctx, u, p, `live_project_id = ? AND run_id IS NULL`, id)
}

// VisibleOperations lists a Project's operations, excluding those of runs.
func (u *Unit) VisibleOperations(ctx context.Context, id workspace.ProjectID, p Page) (List[*workspace.Operation], error) {
	return Operations.page(ctx, u, p, `project_id = ? AND NOT EXISTS (SELECT 1 FROM run r WHERE r.workspace_id = t.workspace_id)`, id)
}

// Runs lists the runs of an issue or a workflow that are not deleted.
func (u *Unit) Runs(ctx context.Context, t workspace.TenantID, kind workspace.RunKind, subject string, p Page) (List[*workspace.Run], error) {
	return Runs.page(ctx, u, p, `tenant_id = ? AND subject = ? AND kind = ? AND deleted = 0`, t, bounded(subject), kind)
}

// entryBytes limits the stored size of a thread page, which stays in memory until the client has read it.
const entryBytes = 1 << 20

// Entries returns up to limit thread entries whose Seq is greater than after. It stops early at entryBytes,
// but always includes the first entry.
func (u *Unit) Entries(ctx context.Context, r *workspace.Run, after int64, limit int) ([]*workspace.Entry, error) {
	const next = `WHERE id > ? AND id <= ? ORDER BY id LIMIT ?`
	from, to := entryKey(r.ID, after), entryKey(r.ID, r.Thread.Length)
	sizes, err := store.Collect(ctx, u.tx, store.ScanValue[int], `SELECT LENGTH(body) FROM thread_entry `+next, from, to, limit)
	n := 0
	for total := 0; n < len(sizes) && (n == 0 || total+sizes[n] <= entryBytes); n++ {
		total += sizes[n]
	}
	if err != nil || n == 0 {
		return nil, err
	}
	return Entries.list(ctx, u, next, from, to, n)
}

// WithLiveSandbox lists the Workspaces that have a live sandbox, ordered by sandbox ID.
func (u *Unit) WithLiveSandbox(ctx context.Context, p Page) (List[*workspace.Workspace], error) {
	return Workspaces.pageBy(ctx, u, p, "sandbox_id", `sandbox_id IS NOT NULL`)
}

// Controlled lists the Workspaces that have a Node and a control that is not idle.
func (u *Unit) Controlled(ctx context.Context, p Page) (List[*workspace.Workspace], error) {
	return Workspaces.page(ctx, u, p, `control_state <> ? AND id IN (SELECT live_workspace_id FROM node WHERE live_workspace_id > '')`,
		workspace.ControlIdle)
}

// pendingBytes limits the stored size of a page of executions, whose input sizes depend on users. It keeps
// the page within a 32 MiB message.
const pendingBytes = 28 << 20

// pendingBatchSize is the number of executions that Pending reads per query.
const pendingBatchSize = 64

// Pending lists the pending executions of a Node, or of all Nodes if node is empty. A short page is not
// necessarily the last.
func (u *Unit) Pending(ctx context.Context, node workspace.NodeID, p Page) (page List[*workspace.Execution], _ error) {
	for size := 0; ; {
		part := Page{After: cmp.Or(page.Next, p.After), Limit: min(pendingBatchSize, p.Limit-len(page.Items))}
		batch, err := Executions.pageBy(ctx, u, part, "live_workspace_id", `(? OR node_id = ?)`, node == "", bounded(node))
		for _, e := range batch.Items {
			if size >= pendingBytes {
				return page, err
			}
			size += Executions.Size(u, e.ID)
			page.Items, page.Next = append(page.Items, e), string(e.Workspace)
		}
		if page.Next = batch.Next; err != nil || page.Next == "" || len(page.Items) == p.Limit {
			return page, err
		}
	}
}

// UnfinishedForceStops lists the force stops that await their confirmation.
func (u *Unit) UnfinishedForceStops(ctx context.Context, p Page) (List[*workspace.ForceStop], error) {
	return ForceStops.pageBy(ctx, u, p, "live_workspace_id", `live_workspace_id IS NOT NULL`)
}

// LastForceStop returns a Workspace's latest force stop, or nil.
func (u *Unit) LastForceStop(ctx context.Context, w workspace.ID) (*workspace.ForceStop, error) {
	return ForceStops.first(ctx, u, `WHERE workspace_id = ? ORDER BY live_workspace_id IS NULL, id DESC LIMIT 1`, w)
}

// Effects returns an operation's effects, oldest first.
func (u *Unit) Effects(ctx context.Context, o workspace.OperationID) ([]*workspace.Effect, error) {
	return Effects.list(ctx, u, `WHERE operation_id = ? ORDER BY id`, o)
}

// Incarnation returns the given incarnation of a sandbox's Node, or nil.
func (u *Unit) Incarnation(ctx context.Context, s workspace.SandboxID, i workspace.Incarnation) (*workspace.Node, error) {
	return Nodes.first(ctx, u, `WHERE sandbox_id = ? AND incarnation = ?`, s, i)
}

func values[I ~string](ids []I) (args []any) {
	for _, id := range ids {
		args = append(args, bounded(id))
	}
	return args
}

func ids[I ~string](ctx context.Context, u *Unit, query string, args ...any) ([]I, error) {
	return store.Collect(ctx, u.tx, store.ScanValue[I], query, args...)
}

// LiveWorkspaces returns the IDs of a Project's live Workspaces, in lock order.
func (u *Unit) LiveWorkspaces(ctx context.Context, p workspace.ProjectID) ([]workspace.ID, error) {
	return ids[workspace.ID](ctx, u, `SELECT id FROM workspace WHERE live_project_id = ? ORDER BY id`, p)
}

// HeldBy returns the Workspaces in which a user has a control session.
func (u *Unit) HeldBy(ctx context.Context, t workspace.TenantID, user workspace.UserID) ([]workspace.ID, error) {
	return ids[workspace.ID](ctx, u, `SELECT id FROM workspace WHERE holder_id = ? AND tenant_id = ? ORDER BY id`, user, t)
}

// Due returns a page of the Workspaces that need a sweep, because their run's tick is due or their plugins
// are out of date.
func (u *Unit) Due(ctx context.Context, p Page) ([]workspace.ID, error) {
	return ids[workspace.ID](ctx, u, `SELECT id FROM (SELECT workspace_id AS id FROM run WHERE tick_us <= ?
		UNION ALL SELECT w.id FROM tenant t JOIN workspace w ON w.tenant_id = t.id AND w.plugins_seen < t.plugins_version) due
		WHERE id > ? ORDER BY id LIMIT ?`, u.tx.Now.UnixMicro(), p.After, p.Limit)
}

// LockIfFree locks and returns a Workspace. It returns nil if another transaction holds the lock.
func (u *Unit) LockIfFree(ctx context.Context, id workspace.ID) (*workspace.Workspace, error) {
	return Workspaces.first(ctx, u, `WHERE id = ?`+u.tx.SkipLocked(), id)
}
