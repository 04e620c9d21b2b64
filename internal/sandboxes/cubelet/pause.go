package cubelet

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Pause saves a sandbox to disk, with or without its memory, and releases its other resources. A
// retry with the same generation joins the first call or returns its result. A failed pause leaves
// the sandbox running and returns fault.DiskFull or fault.DiskFailed if the host's disk is the
// cause, otherwise fault.PauseFailed. After fault.MemoryImageDamaged, it is paused without its memory.
func (c *Cubelet) Pause(ctx context.Context, id string, generation int64, withMemory bool, reason string) error {
	c.awaitFinishing(ctx, id, generation)
	c.mu.Lock()
	s, t, owner, err := c.requestTransitionLocked(id, journal.Pausing, generation, running)
	saving := err == nil && owner && s.state == running
	if saving {
		s.state, s.reason = pausing, reason
	}
	c.mu.Unlock()
	switch {
	case err != nil:
		return err
	case saving:
		c.runTransition(ctx, s, t, saveTimeout+s.transferTime(), func(ctx context.Context) error { return c.pause(ctx, s, generation, withMemory, reason) })
	case owner:
		c.runTransition(ctx, s, t, saveTimeout, func(context.Context) error { return c.recordGeneration(s) })
	}
	return t.wait(ctx)
}

func (c *Cubelet) pause(ctx context.Context, s *Instance, generation int64, withMemory bool, reason string) error {
	s.opMu.Lock()
	err := c.saveAndPause(ctx, s, generation, withMemory)
	if err != nil {
		err = c.revertToRunning(ctx, s, generation, transitionError(ctx, fault.PauseFailed, s, savedstate.OrDiskFault(err)))
	}
	lostMemory := err == nil && withMemory && !s.status.Saved.WithMemory
	s.opMu.Unlock()
	if err != nil {
		return err
	}
	c.log.InfoContext(ctx, "sandbox paused", slog.String("sandbox_id", s.id), slog.Int64("generation", generation), slog.String("reason", reason))
	c.releasePaused(s)
	if lostMemory {
		return fault.New(fault.MemoryImageDamaged, "sandbox %s is paused with its files only", s.id)
	}
	return nil
}

// saveAndPause writes the saved state of s and marks it paused. The journal write that names the
// saved state is the commit point. The caller holds s.opMu.
func (c *Cubelet) saveAndPause(ctx context.Context, s *Instance, generation int64, withMemory bool) error {
	if err := c.updateStatus(s, func(e *journal.Status) { e.Phase = journal.Pausing }); err != nil {
		return err
	}
	if err := point(ctx, "cubelet.pause.journal"); err != nil {
		return err
	}
	writer := s.stateWriter()
	writer.MemoryLost = func() bool { return s.endedOnDamage() || s.crashed() }
	saved, err := writer.Save(ctx, c.dir, c.saved.Path(s.box.ID, generation), withMemory)
	if err == nil {
		err = c.checkSavedMemory(s, saved)
	}
	if err != nil {
		return err
	}
	if err := point(ctx, "cubelet.pause.kept"); err != nil {
		return err
	}
	// Anything the guest does after this point is discarded, and calls to it are canceled.
	if err := c.updateStatus(s, func(e *journal.Status) { e.Phase, e.Saved = journal.Paused, &saved }); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.removing {
		return errDeleted
	}
	s.state = paused
	s.cancelAlive()
	return nil
}

// revertToRunning thaws s and records the failure of its transition. It does nothing if s is being
// removed.
func (c *Cubelet) revertToRunning(ctx context.Context, s *Instance, generation int64, cause error) error {
	errs := []error{cause}
	err := c.updateStatus(s, func(e *journal.Status) { e.Phase, e.Saved, e.Failed = "", nil, journal.NewFailure(generation, cause) })
	if errors.Is(err, errDeleted) {
		return cause
	}
	if err != nil {
		// The journal still shows the transition in progress. Recovery reverts that too if the
		// sandbox is alive.
		c.mu.Lock()
		s.status.Phase, s.status.Saved, s.status.Failed = "", nil, journal.NewFailure(generation, cause)
		c.mu.Unlock()
	}
	errs = append(errs, err, c.thaw(ctx, s), c.saved.Prune(s.box.ID, ""))
	c.mu.Lock()
	if !s.removing {
		s.state, s.reason = running, ""
	}
	dead := !s.removing && !s.status.Kernel.Alive()
	c.mu.Unlock()
	if dead {
		c.wg.Go(func() { c.handleExit(s) }) // needs s.opMu, which the caller holds
	}
	return errors.Join(errs...)
}

// releasePaused releases the resources of a paused sandbox. If that takes longer than
// cleanupTimeout, it continues in the background.
func (c *Cubelet) releasePaused(s *Instance) {
	done := make(chan struct{})
	c.wg.Go(func() {
		defer close(done)
		c.retry(s, "failed to release the resources of a paused sandbox", func(ctx context.Context) error {
			if err := c.release(ctx, s); err != nil {
				return err
			}
			s.opMu.Lock()
			defer s.opMu.Unlock()
			c.mu.Lock()
			saved := s.status.Saved
			c.mu.Unlock()
			err := c.updateStatus(s, func(e *journal.Status) { e.Kernel = runtime.Process{} })
			if errors.Is(err, errDeleted) {
				return nil // the journal entry is being removed
			}
			return errors.Join(err, c.saved.Prune(s.box.ID, saved.Dir))
		})
		c.heartbeatSoon()
	})
	awaitCleanup(done)
}
