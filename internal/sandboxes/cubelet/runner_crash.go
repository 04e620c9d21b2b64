package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	flushInterval   = 20 * time.Second
	maxSalvageDelay = 30 * time.Second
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
	quietUntil := s.endOfQuiet()
	s.update(func() { s.status.Protected, s.changes.quietUntil = err == nil, quietUntil })
	unsupported := errors.Is(err, errors.ErrUnsupported)
	switch {
	case err != nil && !unsupported:
		return err
	case !s.spec.Throwaway && unsupported:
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
func (s *Runner) pauseAfterCrash(reason string) (handled bool) {
	cause := crashCause(reason)
	if !s.beginCrash(cause) {
		return false
	}
	ctx, stop := s.WithLifetime(s.env.baseCtx)
	defer stop()
	e, err := s.keepFiles(ctx, cause)
	for delays := backoff.New(50*time.Millisecond, maxSalvageDelay); err != nil; e, err = s.keepFiles(ctx, cause) {
		s.env.log.ErrorContext(ctx, "failed to keep the files of a crashed sandbox; will retry", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		if delays.Wait(ctx) != nil {
			return true // It was deleted, or the next start recovers it.
		}
	}
	s.update(func() {
		if s.removingLocked() || e.Saved == nil {
			s.stepLocked(onReverted)
			return
		}
		handled = true
		s.stepLocked(onSaved)
		s.reason = e.Reason
		s.status.Phase = e.Phase
		s.status.Saved = e.Saved
		s.status.Reason = e.Reason
		s.cancelAlive()
	})
	if handled {
		s.releasePaused()
	}
	return handled
}

// beginCrash waits for the operation in progress, and then refuses others. It is false unless the state of s is running.
func (s *Runner) beginCrash(cause string) (began bool) {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	s.update(func() {
		began = s.state == running
		if began {
			s.noteCrashLocked(cause)
			s.stepLocked(onPause)
			s.reason = cause
		}
	})
	return began
}

// keepFiles journals s as paused with its newest files, if it has any, and returns its entry.
func (s *Runner) keepFiles(ctx context.Context, cause string) (e journal.Entry, err error) {
	s.env.salvaging.Lock()
	defer s.env.salvaging.Unlock()
	s.opMu.Lock()
	defer s.opMu.Unlock()
	e, ok := s.entryUnlessRemoving()
	if !ok {
		return e, nil
	}
	if strings.HasPrefix(cause, sandbox.DamagePrefix) { // A durable copy of its origin can repair the damage.
		e.Reason = cause + "; what it did since its last resume, rollback or autosave is lost"
		err = s.env.saved.RecoverOrigin(&e)
	} else if !e.Protected {
		_ = os.RemoveAll(s.box.Dir) // makes room on a full disk; release reports a failure
	}
	var at time.Time
	if err == nil && e.Saved == nil {
		at, err = s.env.saved.Salvage(ctx, e, s.driver, s.box, s.env.dir)
	}
	if err == nil {
		err = s.env.saved.RecoverAutosave(ctx, &e, cause, at)
	}
	return e, err
}

// flushLayers makes the changes of protected sandboxes durable, if their runtime leaves that to the host.
func (c *Cubelet) flushLayers(ctx context.Context) {
	for _, s := range c.ledger.runners() {
		if e, current, _ := s.observe(); current != running || !e.Protected {
			continue
		}
		if err := s.driver.Flush(s.box); err != nil && !s.Stopped() {
			c.log.WarnContext(ctx, "failed to flush the files of a sandbox", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		}
	}
}
