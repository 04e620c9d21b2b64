package core

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspace"
)

// open reads the aggregate of w, which a writer has locked.
func (t *txn) open(ctx context.Context, w *workspace.Workspace) (a *workspace.Aggregate, err error) {
	if a = t.opens[w.ID]; a != nil {
		return a, nil
	}
	a = &workspace.Aggregate{Change: t.Change, W: w}
	if a.Node, err = workspacedb.Nodes.Find(ctx, t.u, w.Node); err != nil {
		return nil, err
	}
	if a.Op, err = workspacedb.Operations.Find(ctx, t.u, w.Operation); err != nil {
		return nil, err
	}
	if a.Pending, err = workspacedb.Executions.Find(ctx, t.u, w.Pending); err != nil {
		return nil, err
	}
	if a.ForceStop, err = workspacedb.ForceStops.Find(ctx, t.u, w.ForceStop); err != nil {
		return nil, err
	}
	if a.Run, err = workspacedb.Runs.Find(ctx, t.u, w.Run); err != nil {
		return nil, err
	}
	a.Settle()
	t.opens[w.ID] = a
	return a, nil
}

// openAll is open for a page of a list, in a few queries for all of it.
func (t *txn) openAll(ctx context.Context, page []*workspace.Workspace) ([]*workspace.Aggregate, error) {
	err := errors.Join(
		workspacedb.Nodes.Preload(ctx, t.u, each(page, nodeOf)),
		workspacedb.Operations.Preload(ctx, t.u, each(page, func(w *workspace.Workspace) workspace.OperationID { return w.Operation })),
		workspacedb.Executions.Preload(ctx, t.u, each(page, func(w *workspace.Workspace) workspace.ExecutionID { return w.Pending })),
		workspacedb.Runs.Preload(ctx, t.u, each(page, func(w *workspace.Workspace) workspace.RunID { return w.Run })),
	)
	all := make([]*workspace.Aggregate, len(page))
	for i := 0; i < len(page) && err == nil; i++ {
		all[i], err = t.open(ctx, page[i])
	}
	return all, err
}

func each[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

// workspace locks a Workspace and reads its aggregate.
func (t *txn) workspace(ctx context.Context, id workspace.ID) (*workspace.Aggregate, error) {
	if a := t.opens[id]; a != nil {
		return a, nil
	}
	w, err := workspacedb.Workspaces.Lock(ctx, t.u, id)
	if err != nil {
		return nil, err
	}
	return t.open(ctx, w)
}

func (t *txn) workspaces(ctx context.Context, ids []workspace.ID) (all []*workspace.Aggregate, err error) {
	all = make([]*workspace.Aggregate, len(ids))
	for i := 0; i < len(ids) && err == nil; i++ {
		all[i], err = t.workspace(ctx, ids[i])
	}
	return all, err
}

// owned reads a record under the lock of its Workspace, with that aggregate.
func owned[I ~string, T any](ctx context.Context, t *txn, table workspacedb.Table[I, T], id I) (*workspace.Aggregate, *T, error) {
	w, err := table.LockWorkspace(ctx, t.u, id)
	if err != nil {
		return nil, nil, err
	}
	a, err := t.open(ctx, w)
	if err != nil {
		return nil, nil, err
	}
	record, err := table.Get(ctx, t.u, id)
	return a, record, err
}

// scope locks all that an operation works on.
func (t *txn) scope(ctx context.Context, id workspace.OperationID) (s *workspace.Scope, err error) {
	s = &workspace.Scope{Change: t.Change}
	if _, s.Op, err = owned(ctx, t, workspacedb.Operations, id); err != nil {
		return nil, err
	}
	if s.Workspaces, err = t.workspaces(ctx, s.Op.Workspaces); err != nil {
		return nil, err
	}
	// Without a lock: few steps change the Project, and those compare its row.
	if s.Project, err = workspacedb.Projects.Get(ctx, t.u, s.Op.Project); err != nil {
		return nil, err
	}
	s.Effects, err = t.u.Effects(ctx, id)
	return s, err
}

func (t *txn) lastExecution(ctx context.Context, o *workspace.Operation) (*workspace.Execution, error) {
	if len(o.Executions) == 0 {
		return nil, nil
	}
	return workspacedb.Executions.Get(ctx, t.u, o.Executions[len(o.Executions)-1])
}
