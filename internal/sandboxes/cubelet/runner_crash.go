package cubelet

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// protect makes the files of a sandbox that has just started outlast a crash. If its driver cannot do that, the
// sandbox keeps the files that it has started from. The caller holds s.opMu.
func (s *Runner) protect(ctx context.Context) error {
	err := errors.ErrUnsupported
	if !s.spec.Throwaway {
		// Only a template and an origin stay on disk while the sandbox runs.
		now := s.source != nil && !s.source.Cached && !savedstate.IsPacked(s.env.saved.Origin(s.boxID))
		err = s.driver.Protect(ctx, s.box, now)
	}
	s.update(func() { s.status.Protected = err == nil })
	unsupported := errors.Is(err, errors.ErrUnsupported)
	switch {
	case err != nil && !unsupported:
		return err
	case !s.spec.Throwaway && (unsupported || s.env.saved.Autosaves):
		return s.env.saved.SeedAutosave(s.boxID, s.source)
	}
	return nil
}

// crashCause rewords the reason of an exit for a sandbox that is paused instead.
func crashCause(reason string) string {
	switch reason {
	case exitOfInit:
		return "runtime_failed: the sandbox's runtime ended unexpectedly"
	case sandbox.ExitHostRestarted:
		return "runtime_failed: the host restarted without pausing the sandbox"
	}
	return reason
}

// pauseAfterCrash makes a paused sandbox of one that has ended by itself, and reports whether it had any files for that.
// It keeps the generation; the master's reconciler follows the new state.
func (s *Runner) pauseAfterCrash(reason string) (done bool) {
	cause := crashCause(reason)
	finished := s.retry("failed to keep the files of a crashed sandbox", func(context.Context) error {
		s.opMu.Lock()
		defer s.opMu.Unlock()
		s.ledger.Lock()
		if s.state != running {
			s.ledger.Unlock()
			return nil
		}
		e := s.entry()
		s.stepLocked(onPause) // refuses other transitions
		s.reason = cause
		s.ledger.Unlock()
		err := s.keepFiles(&e, cause)
		s.ledger.Lock()
		defer s.ledger.Unlock()
		if s.removingLocked() {
			return nil
		}
		if done = err == nil && e.Saved != nil; !done {
			s.stepLocked(onReverted)
			return err
		}
		s.stepLocked(onSaved)
		s.reason = e.Reason
		s.status.Phase = e.Phase
		s.status.Saved = e.Saved
		s.status.Reason = e.Reason
		s.cancelAlive()
		return nil
	})
	if done {
		s.releasePaused()
	}
	return done || !finished // the next start recovers it
}

// keepFiles journals e as paused with its newest files, if it has any.
func (s *Runner) keepFiles(e *journal.Entry, cause string) (err error) {
	ctx, stop := s.WithLifetime(s.env.baseCtx)
	defer stop()
	var at time.Time
	if strings.HasPrefix(cause, sandbox.DamagePrefix) { // A durable copy of its origin can repair the damage.
		e.Reason = cause + "; what it did since its last resume, rollback or autosave is lost"
		err = s.env.saved.RecoverOrigin(e)
	} else if !e.Protected {
		_ = os.RemoveAll(s.box.Dir) // makes room on a full disk; release reports a failure
	}
	if err == nil && e.Saved == nil {
		at, err = s.env.saved.Salvage(ctx, *e, s.driver, s.box, s.env.dir)
	}
	if err == nil {
		err = s.env.saved.RecoverAutosave(ctx, e, cause, at)
	}
	if err == nil && e.Saved != nil {
		err = noteRecovery(*e, s.boxDir())
	}
	return err
}
