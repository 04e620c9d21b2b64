package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	sweepInterval = time.Second
	sweepPage     = 200 // Workspaces per query, and submissions per transaction
	sweepPages    = 50  // pages of submissions per sweep
)

// Run sweeps until ctx is done. Any number of Cloud processes may run it concurrently.
func (s *Store) Run(ctx context.Context) error {
	periodic.Run(ctx, sweepInterval, func(ctx context.Context) {
		if err := s.Sweep(ctx); err != nil && ctx.Err() == nil && s.Log != nil {
			s.Log.WarnContext(ctx, "failed to sweep workspaces", "error", err)
		}
	})
	return nil
}

// Sweep performs one round of background maintenance: it enforces run timeouts, syncs Workspaces with their
// tenant's plugins, and prunes old submissions. Each Workspace has its own transaction, so one failure does
// not block the others.
func (s *Store) Sweep(ctx context.Context) (failed error) {
	for page := (Page{Limit: sweepPage}); ; {
		var due []workspace.ID
		err := s.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
			due, err = t.u.Due(ctx, page)
			return err
		})
		if err != nil {
			return err
		}
		for _, id := range due {
			if err := s.transact(ctx, true, func(ctx context.Context, t *txn) error { return t.sweepWorkspace(ctx, id) }); err != nil {
				failed = cmp.Or(failed, fmt.Errorf("workspace %s: %w", id, err))
			}
			page.After = string(id)
		}
		if len(due) < sweepPage {
			return errors.Join(failed, s.pruneSubmissions(ctx))
		}
	}
}

func (t *txn) sweepWorkspace(ctx context.Context, id workspace.ID) error {
	w, err := t.u.LockIfFree(ctx, id)
	if err != nil || w == nil {
		return err
	}
	a, err := t.open(ctx, w)
	if err != nil {
		return err
	}
	tenant, err := workspacedb.Tenants.Get(ctx, t.u, w.Tenant)
	if err != nil {
		return err
	}
	if a.MaintainPlugins(tenant); a.Run != nil {
		l, _, err := t.tx.LeaseOf(ctx, LeaseSubject)
		if err != nil {
			return err
		}
		a.AwaitController(l)
		if err := a.Tick(); err != nil {
			return err
		}
	}
	return t.flush(ctx, nil)
}

func (s *Store) pruneSubmissions(ctx context.Context) (err error) {
	for n, pages := int64(sweepPage), 0; err == nil && n == sweepPage && pages < sweepPages; pages++ {
		err = s.transact(ctx, true, func(ctx context.Context, t *txn) (err error) {
			if n, err = t.tx.PruneSubmissions(ctx, sweepPage); err != nil {
				return err
			}
			return eventdb.PruneUnpublished(ctx, t.tx, sweepPage)
		})
	}
	return err
}
