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

// Resume restarts a paused sandbox from its memory image. If it has none, or with filesOnly, the
// start command runs again on the saved files. A resume goes through the same admission as a
// create. A retry with the same generation joins the first call or returns its result. A failed
// resume returns fault.ResumeFailed and leaves the sandbox paused; the saved state is removed only
// after success.
func (c *Cubelet) Resume(ctx context.Context, id string, generation int64, filesOnly, hostGuest bool) error {
	c.ledger.awaitFinishing(ctx, id, generation)
	c.ledger.Lock()
	s, t, owner, err := c.ledger.requestTransitionLocked(id, journal.Resuming, generation, paused)
	wakes := err == nil && owner && s.state == paused
	if wakes {
		s.awaited = resuming
	}
	c.ledger.Unlock()
	switch {
	case err != nil:
		return err
	case wakes:
		var n *Runner
		err := c.ledger.admitTransition(ctx, s, t, paused, func(space *diskClaim) (err error) {
			n, err = c.admitNextLocked(s, space, journal.Resuming, generation, filesOnly, hostGuest)
			return err
		})
		if err != nil {
			return err
		}
		c.runTransition(ctx, n, t, c.cfg.Cubelet.StartTimeout+n.spec.Probe.Limit()+n.transferTime(), func(ctx context.Context) error {
			defer c.verifyOrigin(n)
			return s.resume(ctx, n, fault.ResumeFailed)
		})
	case owner:
		c.runTransition(ctx, s, t, saveTimeout, func(context.Context) error { return s.recordGeneration() })
	}
	return t.wait(ctx)
}

// resume starts n from the saved state of s. If that fails, the sandbox stays paused.
func (s *Runner) resume(ctx context.Context, n *Runner, code *fault.Code) error {
	n.opMu.Lock()
	err := n.orDamage(ctx, n.restore(ctx))
	n.opMu.Unlock()
	s.ledger.Lock()
	if err == nil && !n.removingLocked() {
		n.stepLocked(onStarted)
		close(n.started)
		n.watch()
		generation := n.status.Generation // a pause may write the status after the unlock
		s.ledger.Unlock()
		n.measure()
		s.env.log.InfoContext(ctx, "sandbox resumed", slog.String("sandbox_id", n.id), slog.Int64("generation", generation))
		n.opMu.Lock()
		n.pruneSaved(ctx, "")
		n.opMu.Unlock()
		return nil
	}
	if err == nil || n.removingLocked() {
		close(n.started)
		s.ledger.Unlock()
		return fault.Wrap(fault.SandboxGone, errors.Join(errDeleted, err), "sandbox %s", n.id)
	}
	s.ledger.Unlock()
	return s.revertToPaused(ctx, n, transitionError(ctx, code, n, savedstate.OrDiskFault(err)))
}

// restore boots s from its saved state. The caller holds s.opMu.
func (s *Runner) restore(ctx context.Context) error {
	s.source = s.env.saved.Source(s.boxID, s.status.Saved)
	s.source.Memory = s.source.Memory && !s.filesOnly
	boot := s.boot
	if s.warm != nil {
		boot = s.resumeInStandby
	}
	if err := boot(ctx); err != nil {
		return err
	}
	if err := s.initGuest(ctx); err != nil {
		return err
	}
	s.update(func() {
		s.status.Phase = ""
		s.status.Saved = nil
	})
	if err := s.activate(ctx); err != nil {
		return err
	}
	return s.endHold(ctx)
}

// revertToPaused releases n, which failed to start, and replaces it with a paused runner that has
// the saved state of s.
func (s *Runner) revertToPaused(ctx context.Context, n *Runner, cause error) error {
	s.ledger.Lock()
	e := s.entry() // n may have cleared its saved state
	e.Generation = n.status.Generation
	e.Failed = journal.NewFailure(n.status.Generation, cause)
	e.Phase = journal.Paused
	e.Runtime = n.status.Runtime
	e.Network = n.status.Network
	e.Released = n.status.Released
	e.Kernel = n.status.Kernel
	e.Cards = n.status.Cards
	n.status = e.Status
	s.ledger.Unlock()
	n.retry("failed to release the resources of a failed resume", func(ctx context.Context) error {
		err := n.release(ctx)
		n.opMu.Lock()
		defer n.opMu.Unlock()
		current, ok := n.entryUnlessRemoving()
		if !ok {
			return err
		}
		e.Released = current.Released
		if err == nil {
			e.Kernel = runtime.Process{}
		}
		return errors.Join(err, s.env.journal.Put(e)) // even after a failure, the next start must find the saved state
	})
	s.ledger.Lock()
	defer s.ledger.Unlock()
	defer close(n.started)
	if n.removingLocked() {
		return cause
	}
	reverted := s.env.newRunner(e, n.state)
	reverted.stepLocked(onStartFailed)
	// reserved only if a shutdown ended the retries
	reverted.reserved = n.reserved
	reverted.reason = s.reason
	close(reverted.started)
	s.ledger.replaceLocked(n, reverted)
	return cause
}
