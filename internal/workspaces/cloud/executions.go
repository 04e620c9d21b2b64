package cloud

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// StuckWorkAge is how long ClaimWork offers only the oldest work.
const StuckWorkAge = 10 * time.Second

// WorkItem is a run's next execution.
type WorkItem struct {
	Run    workspace.RunID
	Kind   workspace.RunKind
	Input  workspace.Input
	Target workspace.Target
}

// ClaimWork returns the oldest work of any run not in Skip, or nil. It reserves nothing. Once the oldest
// work has waited for StuckWorkAge, ClaimWork picks at random instead, because a read cannot track a
// round-robin position.
type ClaimWork struct{ Skip []workspace.RunID }

func (ClaimWork) class() class { return classRead }

func (c ClaimWork) run(ctx context.Context, t *txn) (*WorkItem, error) {
	if err := checkSkip(len(c.Skip)); err != nil {
		return nil, err
	}
	waiting, err := t.u.RunsWithWork(ctx, c.Skip, MaxPage)
	if err != nil {
		return nil, err
	}
	r, err := t.firstUndamaged(ctx, waiting)
	if r != nil && t.Now.Sub(r.Work.Due) >= StuckWorkAge {
		offset := rand.IntN(len(waiting))
		r, err = t.firstUndamaged(ctx, slices.Concat(waiting[offset:], waiting[:offset]))
	}
	if r == nil {
		return nil, err
	}
	return &WorkItem{Run: r.ID, Kind: r.Kind, Input: r.Work.Input, Target: r.Target}, nil
}

// firstUndamaged returns the first of the runs that is not damaged, or nil.
func (t *txn) firstUndamaged(ctx context.Context, ids []workspace.RunID) (*workspace.Run, error) {
	for _, id := range ids {
		if r, err := workspacedb.Runs.Get(ctx, t.u, id); !errors.Is(err, fault.RecordDamaged) {
			return r, err
		}
	}
	return nil, nil
}

// RecordDispatch registers an execution. The controller must call it before sending the execution.
type RecordDispatch struct{ workspace.Dispatch }

func (RecordDispatch) class() class { return classWrite }

func (c RecordDispatch) run(ctx context.Context, t *txn) (*workspace.Execution, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	// Lock first, so that the execution of a concurrent duplicate is visible.
	a, missing := c.owner(ctx, t)
	if missing != nil && !errors.Is(missing, fault.NotFound) {
		return nil, missing
	}
	switch known, err := workspacedb.Executions.Find(ctx, t.u, c.ID); {
	case err != nil:
		return nil, err
	case known != nil:
		return known, known.CheckReplay(c.Dispatch)
	case missing != nil:
		return nil, missing
	case c.Input.BelongsToRun():
		return a.DispatchWork(c.Dispatch, t.lease.Epoch)
	}
	p, err := workspacedb.Projects.Get(ctx, t.u, a.W.Project)
	if err != nil {
		return nil, err
	}
	return a.DispatchStep(c.Dispatch, t.lease.Epoch, p)
}

// owner locks the dispatch's Workspace and preloads the records that the call needs.
func (c RecordDispatch) owner(ctx context.Context, t *txn) (_ *workspace.Aggregate, err error) {
	var w *workspace.Workspace
	if c.Input.BelongsToRun() {
		w, err = workspacedb.Runs.LockWorkspace(ctx, t.u, workspace.RunID(c.Owner))
	} else {
		w, err = workspacedb.Operations.LockWorkspace(ctx, t.u, workspace.OperationID(c.Owner))
	}
	if err != nil {
		return nil, err
	}
	return t.open(ctx, w, workspacedb.Executions.Ref(c.ID), workspacedb.Projects.Ref(w.Project))
}

func (t *txn) execution(ctx context.Context, owner workspace.OwnerID, id workspace.ExecutionID) (*workspace.Aggregate, *workspace.Execution, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, id)
	if err != nil {
		return nil, nil, err
	}
	return a, e, e.CheckOwner(owner)
}

// receipt returns the receipt for one of e's events, or nil.
func (t *txn) receipt(ctx context.Context, e *workspace.Execution, sequence uint64) (*workspace.Receipt, error) {
	if sequence > e.Sequence {
		return nil, nil
	}
	return workspacedb.Receipts.Find(ctx, t.u, workspacedb.ReceiptKey(e.ID, sequence))
}

// TakeOverNodeEvent records an execution's terminal event. The controller must call it before acknowledging
// the event.
type TakeOverNodeEvent struct {
	Owner     workspace.OwnerID
	Execution workspace.ExecutionID
	workspace.TerminalEvent
}

func (TakeOverNodeEvent) class() class { return classWrite }

func (c TakeOverNodeEvent) run(ctx context.Context, t *txn) (*workspace.Execution, error) {
	a, e, err := t.execution(ctx, c.Owner, c.Execution)
	if err != nil {
		return nil, err
	}
	stored, err := t.receipt(ctx, e, c.Sequence)
	if err != nil {
		return nil, err
	}
	if err := a.TakeOver(e, c.TerminalEvent, stored, t.verdict); err != nil {
		return e, err
	}
	a.RecordChanges(t.changes)
	return e, nil
}

// RecordQueriedResult records a result that the caller queried from a Node. It does not permit
// acknowledging the terminal event.
type RecordQueriedResult struct {
	Owner     workspace.OwnerID
	Execution workspace.ExecutionID
	Result    workspace.Result
}

func (RecordQueriedResult) class() class { return classWrite }

func (c RecordQueriedResult) run(ctx context.Context, t *txn) (*workspace.Execution, error) {
	a, e, err := t.execution(ctx, c.Owner, c.Execution)
	if err != nil {
		return nil, err
	}
	return e, a.RecordQueried(e, c.Result)
}

// GetDispatch returns an execution. It needs no lease.
type GetDispatch struct{ Execution workspace.ExecutionID }

func (GetDispatch) class() class { return classRecovery }

func (c GetDispatch) run(ctx context.Context, t *txn) (*workspace.Execution, error) {
	return workspacedb.Executions.Get(ctx, t.u, c.Execution)
}

// ListPendingDispatches lists the pending executions of a Node, or of all Nodes if NodeID is empty. It
// needs no lease.
type ListPendingDispatches struct {
	NodeID workspace.NodeID
	Page   Page
}

func (ListPendingDispatches) class() class { return classRecovery }

func (c ListPendingDispatches) run(ctx context.Context, t *txn) (List[*workspace.Execution], error) {
	p, err := applyLimit(c.Page, MaxPage, MaxPage)
	if err != nil {
		return List[*workspace.Execution]{}, err
	}
	return t.u.Pending(ctx, c.NodeID, p)
}
