package lifecycle

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const reasonDrain = "drain"

// PauseForMove pauses a running sandbox with its memory, and marks it as one that a drain must
// resume. An idle sandbox only gets the mark. It returns a sandbox in any other state unchanged.
func (svc *Service) PauseForMove(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
	defer cancel()
	s, raced, err := svc.requestTransition(ctx, id, sandbox.OnPauseRequested, func(tx *store.Tx, s *sandbox.Sandbox) error {
		s.Lifecycle.WithMemory, s.Lifecycle.Pending = true, sandbox.Transition{Memory: true, Move: moveOf(*s, tx.Now)}
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxPause, string(id), "memory", "true", "by", reasonDrain)
	})
	if err == nil && raced && s.Asleep() {
		return svc.markAsleep(ctx, id)
	}
	if err != nil || raced {
		return s, err
	}
	return svc.awaitTransition(ctx, s, sandbox.Paused)
}

func moveOf(s sandbox.Sandbox, now time.Time) sandbox.Move {
	move := sandbox.Move{From: string(s.HostID)}
	if !s.ExpiresAt.IsZero() {
		move.Remaining = max(s.ExpiresAt.Sub(now), time.Second)
	}
	return move
}

// markAsleep makes the calls to an idle sandbox wait for its move, which each wake-up would abort.
func (svc *Service) markAsleep(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err == nil && s.Asleep() {
			s, err = sandboxdb.SetMove(ctx, tx, s, moveOf(s, tx.Now))
		}
		return err
	})
	return s, err
}

// ResumeAfterMove resumes a sandbox that has the mark of PauseForMove. Its tenant's quota does not
// apply, because the tenant did not pause it.
func (svc *Service) ResumeAfterMove(ctx context.Context, id sandbox.ID) error {
	s, _, err := svc.resumeOrMove(ctx, client.ResumeRequest{SandboxID: string(id), Reason: reasonDrain})
	if s.ID == id && !s.Moving() {
		return nil // it runs, or its user has paused or deleted it
	}
	return err
}

// KeepPaused removes the mark of PauseForMove from a sandbox if it is paused, and returns its row.
func (svc *Service) KeepPaused(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err == nil && s.State == sandbox.Paused && s.Moving() {
			s, err = sandboxdb.SetMove(ctx, tx, s, sandbox.Move{})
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
