package cubelet

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// Rollback restores a running or paused sandbox to a snapshot, under the same ID. It first
// verifies all of the snapshot and installs it as the sandbox's saved state; a failure up to
// there leaves the sandbox as it was. It then resumes the sandbox; a failure there leaves it paused
// with the snapshot's state. Both are fault.RollbackFailed.
func (c *Cubelet) Rollback(ctx context.Context, id, snapshotID string, generation int64, hostGuest bool) error {
	c.ledger.awaitFinishing(ctx, id, generation)
	c.ledger.Lock()
	s, t, owner, err := c.ledger.requestTransitionLocked(id, journal.RollingBack, generation, running, paused)
	var previous state
	if err == nil && owner {
		previous = s.state
		s.awaited = rollingBack
	}
	c.ledger.Unlock()
	if err != nil {
		return err
	}
	if owner {
		var snap *statestore.Snapshot
		err := c.ledger.admitTransition(ctx, s, t, previous, func(space *diskClaim) (err error) {
			snap, err = s.prepareRollbackLocked(snapshotID, space)
			return err
		})
		if err != nil {
			return err
		}
		limit := saveTimeout + s.transferTime() + c.cfg.Cubelet.StartTimeout + s.spec.Probe.Limit()
		c.runTransition(ctx, s, t, limit, func(ctx context.Context) error { return c.rollBack(ctx, s, snap, previous, hostGuest) })
	}
	return t.wait(ctx)
}

// prepareRollbackLocked validates a rollback, marks s as rolling back and takes a reference to the
// snapshot.
func (s *Runner) prepareRollbackLocked(snapshotID string, space *diskClaim) (*statestore.Snapshot, error) {
	if snapshotID == "" {
		return nil, fault.New(fault.InvalidInput, "sandbox %s: a snapshot ID is required", s.id)
	}
	e := s.entry()
	e.Snapshot = snapshotID
	if err := s.env.checkDriver(e); err != nil {
		return nil, err
	}
	if _, err := s.ledger.snapshots.SourceLocked(e); err != nil {
		return nil, err
	}
	if snap, _ := s.ledger.snapshots.GetLocked(snapshotID); snap.NoLayer {
		return nil, snap.CheckLayer()
	}
	if err := s.checkReleasedLocked(); err != nil {
		return nil, err
	}
	if err := space.checkLocked(s.restOfDiskLocked()); err != nil {
		return nil, err
	}
	s.stepLocked(onRollback)
	return s.ledger.snapshots.RefLocked(snapshotID), nil
}

func (c *Cubelet) rollBack(ctx context.Context, s *Runner, snap *statestore.Snapshot, previous state, hostGuest bool) error {
	s.opMu.Lock()
	err := c.verifyRollback(ctx, snap)
	if err == nil {
		err = s.installSnapshot(ctx, snap)
	}
	if err != nil {
		err = transitionError(ctx, fault.RollbackFailed, s, err)
		if previous == running {
			err = s.revertToRunning(ctx, s.status.Generation, err)
		} else {
			err = s.stayPaused(err)
		}
	}
	s.opMu.Unlock()
	if err == nil {
		err = point(ctx, "cubelet.rollback.given")
	}
	c.ledger.Lock()
	c.ledger.snapshots.UnrefLocked(snap.ID)
	if s.state != rollingBack { // reverted, or being removed
		c.ledger.Unlock()
		return transitionError(ctx, fault.RollbackFailed, s, err)
	}
	// Pass the reservation to the next generation without releasing the lock.
	var n *Runner
	s.reserved = false
	if err == nil {
		n, err = c.admitNextLocked(s, nil, journal.RollingBack, s.status.Generation, false, hostGuest)
	}
	if err != nil {
		err = fault.Wrap(fault.RollbackFailed, err, "sandbox %s is paused with the state of snapshot %s", s.id, snap.ID)
		s.reserved = previous == running
		s.stepLocked(onStartFailed)
		s.status.Phase = journal.Paused
		s.status.Failed = journal.NewFailure(s.status.Generation, err)
		c.ledger.Unlock()
		s.releasePaused()
		return err
	}
	ctx, n.abort = context.WithCancelCause(ctx)
	c.ledger.Unlock()
	if previous == running &&
		!s.retry("failed to stop a sandbox for a rollback", func(ctx context.Context) error { return s.release(ctx) }) {
		close(n.started)
		return fault.Wrap(fault.HostUnreachable, errStopping, "sandbox %s", s.id)
	}
	return s.resume(ctx, n, fault.RollbackFailed)
}

// installSnapshot makes the snapshot the saved state of s. The last journal write is the commit
// point, after which the sandbox's processes are discarded.
func (s *Runner) installSnapshot(ctx context.Context, snap *statestore.Snapshot) error {
	if err := s.updateStatus(func(e *journal.Status) { e.Phase = journal.RollingBack }); err != nil {
		return err
	}
	if err := point(ctx, "cubelet.rollback.journal"); err != nil {
		return err
	}
	saved, err := s.env.saved.Install(s.boxID, s.status.Generation, snap)
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "saved state of sandbox %s", s.id)
	}
	if err := point(ctx, "cubelet.rollback.kept"); err != nil {
		return err
	}
	if err := s.updateStatus(func(e *journal.Status) { e.Saved = &saved }); err != nil {
		return err
	}
	s.cancelAlive()
	return nil
}

// stayPaused returns s to the paused state after a failed rollback.
func (s *Runner) stayPaused(cause error) error {
	generation := s.status.Generation
	if err := s.updateStatus(func(e *journal.Status) {
		e.Phase = journal.Paused
		e.Failed = journal.NewFailure(generation, cause)
	}); err == nil {
		s.pruneSaved(s.env.baseCtx, s.status.Saved.Dir)
	}
	s.update(func() { s.stepLocked(onStartFailed) })
	return cause
}
