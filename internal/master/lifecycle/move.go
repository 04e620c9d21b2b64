package lifecycle

import (
	"context"

	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// PauseForMove pauses a running sandbox with its memory, and marks it as one that a drain must
// resume. An idle sandbox only gets the mark. It returns a sandbox in any other state unchanged.
func (svc *Service) PauseForMove(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
	defer cancel()
	s, raced, err := svc.requestTransition(ctx, id, sandbox.OnPauseRequested, func(tx *store.Tx, s *sandbox.Sandbox) error {
		if err := sandboxdb.SettleExpiry(ctx, tx, s); err != nil {
			return err
		}
		s.Lifecycle.WithMemory = true
		s.BeginPause(sandbox.CauseDrain, true, tx.Now)
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxPause,
			string(id), "memory", "true", "by", string(sandbox.CauseDrain))
	})
	if err == nil && raced && s.Asleep() {
		return svc.markAsleep(ctx, id)
	}
	if err != nil || raced {
		return s, err
	}
	return svc.awaitTransition(ctx, s, sandbox.Paused)
}

// markAsleep marks an idle sandbox as moving, so that calls wait for the move. Otherwise each wake-up would abort it.
func (svc *Service) markAsleep(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err == nil && s.Asleep() {
			if err := sandboxdb.SettleExpiry(ctx, tx, &s); err != nil {
				return err
			}
			s.BeginMove(tx.Now)
			s, err = sandboxdb.SetMarks(ctx, tx, s)
		}
		return err
	})
	return s, err
}

// ResumeAfterMove resumes a sandbox that PauseForMove has paused. It needs no new quota, because the sandbox has kept
// its share.
func (svc *Service) ResumeAfterMove(ctx context.Context, id sandbox.ID) error {
	r := resumer{svc: svc, id: id, call: sandbox.Call{Purpose: sandbox.ForDrain}}
	err := r.run(ctx)
	if r.row.ID == id && !r.row.Moving() {
		return nil // The sandbox runs, or its user has paused or deleted it.
	}
	return err
}

// ReleaseReservation frees the capacity that a move has reserved for a resume, in case no resume has used it.
func (svc *Service) ReleaseReservation(id sandbox.ID) { svc.Fleet.Ledger.Release(id) }

// KeepPaused removes the mark of PauseForMove from a sandbox if it is paused, and returns its row.
func (svc *Service) KeepPaused(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err == nil && s.State == sandbox.Paused && s.Moving() {
			s.EndMove()
			s, err = sandboxdb.SetMarks(ctx, tx, s)
		}
		return err
	})
	return s, err
}

// AwaitMove returns a sandbox's row. If a drain is moving the sandbox, it first waits for the result.
func (svc *Service) AwaitMove(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
	defer cancel()
	return svc.awaitWhile(ctx, id, sandbox.Sandbox.Moving)
}
