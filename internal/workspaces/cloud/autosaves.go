package cloud

import (
	"context"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// BeginAutosave starts an autosave; see workspace.Aggregate.BeginAutosave.
type BeginAutosave struct{ Execution workspace.ExecutionID }

// Autosave is an autosave in progress.
type Autosave struct {
	Number int64
	workspace.DeliverySpec
}

func (BeginAutosave) class() class { return classAutosave }

func (c BeginAutosave) run(ctx context.Context, t *txn) (Autosave, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return Autosave{}, err
	}
	spec, err := a.BeginAutosave(e)
	if err != nil {
		return Autosave{}, err
	}
	return Autosave{a.Run.Autosaves.Number, *spec}, nil
}

// GrantAutosave lets the autosave in progress write one of its objects.
type GrantAutosave struct {
	Execution workspace.ExecutionID
	Object    workspace.StoredObject
}

func (GrantAutosave) class() class { return classRead }

func (c GrantAutosave) run(ctx context.Context, t *txn) (Grants, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return Grants{}, err
	}
	return Grants{uploads: []workspace.StoredObject{c.Object}}, a.CheckAutosaveUpload(e, c.Object)
}

// FinishAutosave ends an autosave; see workspace.Aggregate.FinishAutosave.
type FinishAutosave struct {
	Execution workspace.ExecutionID
	workspace.AutosaveResult
}

func (FinishAutosave) class() class { return classAutosave }

func (c FinishAutosave) run(ctx context.Context, t *txn) (None, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return None{}, err
	}
	return None{}, a.FinishAutosave(e, c.AutosaveResult, t.verdict)
}

// mayBeLatest reports whether an autosave that r has given up may have succeeded in a history that the
// database lacks, and so hold the run's latest work.
func mayBeLatest(inst installdb.Installation, r *workspace.Run, autosave blob.Info) bool {
	return inst.Voids(autosave.Modified) && !r.SavedSince(autosave.Modified)
}

// trimAutosaves removes the superseded autosaves of the runs in t, which has committed. The collector
// removes what it misses.
func (s *Store) trimAutosaves(ctx context.Context, t *txn) {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	checkDelete := sync.OnceValues(func() (installdb.Installation, error) { return s.checkDelete(ctx) })
	for _, a := range t.aggregates {
		r := a.Run
		if r == nil || r.Autosaves.Number == 0 || s.Files.Store == nil {
			continue
		}
		err := s.Files.Store.List(ctx, r.AutosaveDir(), func(key string, info blob.Info) error {
			if !r.SupersededAutosave(key) {
				return nil
			}
			if inst, err := checkDelete(); err != nil || mayBeLatest(inst, r, info) {
				return ignore.Error(err, fault.DeletionSuspended)
			}
			defer s.refreshUsage(ctx, key)
			return s.Files.Store.Remove(ctx, key)
		})
		if err != nil && ctx.Err() == nil && s.Log != nil {
			s.Log.WarnContext(ctx, "failed to remove superseded autosaves; the collector will retry", "run", r.ID, "error", err)
		}
	}
}
