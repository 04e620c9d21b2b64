package cloud

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// BeginCheck saves a delivery's Revision and starts its run's check; see workspace.Aggregate.BeginCheck.
type BeginCheck struct {
	Execution workspace.ExecutionID
	workspace.Declaration
}

func (BeginCheck) class() class { return classWrite }

func (c BeginCheck) run(ctx context.Context, t *txn) (bool, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return false, err
	}
	begun, err := a.BeginCheck(e, c.Declaration, t.verdict)
	if begun {
		a.RecordChanges(t.changes)
	}
	return begun, err
}

// FinishCheck stores the result of a run's check; see workspace.Aggregate.FinishCheck.
type FinishCheck struct {
	Execution workspace.ExecutionID
	workspace.CheckResult
}

func (FinishCheck) class() class { return classWrite }

func (c FinishCheck) run(ctx context.Context, t *txn) (None, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err == nil {
		a.FinishCheck(e, c.CheckResult)
	}
	return None{}, err
}
