package cubelet

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Pause saves a sandbox to disk, with or without its memory, and releases its other resources. A
// retry with the same generation joins the first call or returns its result. A failed pause leaves
// the sandbox running and returns fault.DiskFull or fault.DiskFailed if the host's disk is the
// cause, otherwise fault.PauseFailed. After fault.MemoryImageDamaged, it is paused, but only its files can be resumed.
func (c *Cubelet) Pause(ctx context.Context, id string, generation int64, withMemory bool, reason string) error {
	c.ledger.awaitFinishing(ctx, id, generation)
	c.ledger.Lock()
	s, t, owner, err := c.ledger.requestTransitionLocked(id, journal.Pausing, generation, running)
	saving := err == nil && owner && s.state == running
	inUse := saving && reason == sandbox.ReasonIdle && !s.isIdleLocked()
	if saving && !inUse {
		s.stepLocked(onPause)
		s.reason = reason
	}
	c.ledger.Unlock()
	switch {
	case err != nil:
		return err
	case inUse:
		c.runTransition(ctx, s, t, saveTimeout, func(context.Context) error { return s.rejectIdlePause(generation) })
	case saving:
		c.runTransition(ctx, s, t, saveTimeout+s.transferTime(), func(ctx context.Context) error {
			return s.pause(ctx, generation, withMemory, reason)
		})
	case owner:
		c.runTransition(ctx, s, t, saveTimeout, func(context.Context) error { return s.recordGeneration() })
	}
	return t.wait(ctx)
}

func (s *Runner) pause(ctx context.Context, generation int64, withMemory bool, reason string) error {
	s.lookForIncidents(ctx, supervisorTimeout)
	s.opMu.Lock()
	var damage error
	err := s.saveAndPause(ctx, generation, withMemory, func(cause error) { damage = cause })
	if err != nil {
		err = s.revertToRunning(ctx, generation, transitionError(ctx, fault.PauseFailed, s, savedstate.OrDiskFault(err)))
	}
	lostMemory := err == nil && withMemory && !s.status.Saved.WithMemory
	s.opMu.Unlock()
	if err != nil {
		return err
	}
	s.env.log.InfoContext(ctx, "sandbox paused", slog.String("sandbox_id", s.id),
		slog.Int64("generation", generation), slog.String("reason", reason))
	s.releasePaused()
	if damage != nil {
		return fault.Wrap(fault.MemoryImageDamaged, damage, "sandbox %s is paused, but can be resumed only with --files-only", s.id)
	}
	if lostMemory {
		return fault.New(fault.MemoryImageDamaged, "sandbox %s is paused with its files only", s.id)
	}
	return nil
}

// saveAndPause writes the saved state of s and marks it paused. The journal write that names the
// saved state is the commit point. The caller holds s.opMu.
func (s *Runner) saveAndPause(ctx context.Context, generation int64, withMemory bool, damaged func(error)) error {
	if err := s.updateStatus(func(e *journal.Status) { e.Phase = journal.Pausing }); err != nil {
		return err
	}
	if err := point(ctx, "cubelet.pause.journal"); err != nil {
		return err
	}
	writer := s.incrementalWriter(ctx)
	if writer.Packing != nil {
		writer.Packing.Damaged = damaged
	}
	writer.MemoryLost = func() bool { return s.endedOnDamage() || s.crashed() }
	saved, err := writer.Save(ctx, s.env.dir, s.env.saved.Path(s.boxID, generation), withMemory)
	if err == nil {
		err = s.checkSavedMemory(saved)
	}
	if err != nil {
		return err
	}
	if err := point(ctx, "cubelet.pause.kept"); err != nil {
		return err
	}
	// Anything the guest does after this point is discarded, and calls to it are canceled.
	if err := s.updateStatus(func(e *journal.Status) {
		e.Phase = journal.Paused
		e.Saved = &saved
	}); err != nil {
		return err
	}
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.removingLocked() {
		return errDeleted
	}
	s.stepLocked(onSaved)
	s.cancelAlive()
	return nil
}

// revertToRunning thaws s and records the failure of its transition. It does nothing if s is being
// removed.
func (s *Runner) revertToRunning(ctx context.Context, generation int64, cause error) error {
	errs := []error{cause}
	err := s.updateStatus(func(e *journal.Status) {
		e.Phase = ""
		e.Saved = nil
		e.Failed = journal.NewFailure(generation, cause)
	})
	if errors.Is(err, errDeleted) {
		return cause
	}
	if err != nil {
		// The journal still shows the transition in progress. Recovery reverts that too if the
		// sandbox is alive.
		s.update(func() {
			s.status.Phase = ""
			s.status.Saved = nil
			s.status.Failed = journal.NewFailure(generation, cause)
		})
	}
	errs = append(errs, err, s.thaw(ctx), s.env.saved.Prune(s.boxID, ""))
	s.ledger.Lock()
	if !s.removingLocked() {
		s.stepLocked(onReverted)
		s.reason = ""
	}
	dead := !s.removingLocked() && !s.status.Kernel.Alive()
	s.ledger.Unlock()
	if dead {
		s.env.wg.Go(func() { s.handleExit() }) // needs s.opMu, which the caller holds
	}
	return errors.Join(errs...)
}

// releasePaused releases the resources of a paused sandbox. If that takes longer than
// cleanupTimeout, it continues in the background.
func (s *Runner) releasePaused() {
	done := make(chan struct{})
	s.update(func() { s.releasing = done })
	s.env.wg.Go(func() {
		defer close(done)
		defer s.update(func() { s.releasing = nil })
		s.retry("failed to release the resources of a paused sandbox", func(ctx context.Context) error {
			if err := fail.Point("cubelet.pause.releasing"); err != nil {
				return err
			}
			if err := s.release(ctx); err != nil {
				return err
			}
			if err := fail.Point("cubelet.pause.released"); err != nil {
				return err
			}
			s.opMu.Lock()
			defer s.opMu.Unlock()
			s.ledger.Lock()
			saved := s.status.Saved
			s.ledger.Unlock()
			err := s.updateStatus(func(e *journal.Status) { e.Kernel = runtime.Process{} })
			if errors.Is(err, errDeleted) {
				return nil // the journal entry is being removed
			}
			s.pruneSaved(ctx, saved.Dir)
			return err
		})
		s.env.heartbeatSoon()
	})
	awaitCleanup(done)
}

// checkReleasedLocked refuses to start a paused sandbox while releasePaused may still kill its
// processes or write its journal entry.
func (s *Runner) checkReleasedLocked() error {
	if s.state == paused && (s.reserved || s.releasing != nil) {
		return fault.New(fault.SandboxNotReady, "sandbox %s is still being paused", s.id)
	}
	return nil
}

// pruneSaved removes the saved states of s other than keep. A failure only costs disk space.
func (s *Runner) pruneSaved(ctx context.Context, keep string) {
	if err := s.env.saved.Prune(s.boxID, keep); err != nil {
		s.env.log.WarnContext(ctx, "failed to remove old saved state; the next transition will retry",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
}
