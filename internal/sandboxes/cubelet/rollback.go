package cubelet

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// Rollback restores a running or paused sandbox to a snapshot, under the same ID. It first
// validates the request and installs the snapshot as the sandbox's saved state; a failure up to
// there leaves the sandbox as it was. It then resumes the sandbox; a failure there leaves it paused
// with the snapshot's state. Both are fault.RollbackFailed.
func (c *Cubelet) Rollback(ctx context.Context, id, snapshotID string, generation int64) error {
	c.awaitFinishing(ctx, id, generation)
	c.mu.Lock()
	s, t, owner, err := c.requestTransitionLocked(id, journal.RollingBack, generation, running, paused)
	var snap *statestore.Snapshot
	previous := running
	if err == nil && owner {
		previous = s.state
		if snap, err = c.prepareRollbackLocked(s, snapshotID); err != nil {
			c.cancelTransitionLocked(s, t)
		}
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	if owner {
		c.runTransition(ctx, s, t, saveTimeout+c.cfg.Cubelet.StartTimeout+s.spec.Probe.Limit(), func(ctx context.Context) error { return c.rollBack(ctx, s, snap, previous) })
	}
	return t.wait(ctx)
}

// prepareRollbackLocked validates a rollback, marks s as rolling back and takes a reference to the
// snapshot.
func (c *Cubelet) prepareRollbackLocked(s *Instance, snapshotID string) (*statestore.Snapshot, error) {
	if snapshotID == "" {
		return nil, fault.New(fault.InvalidInput, "sandbox %s: a snapshot ID is required", s.id)
	}
	e := s.entry()
	e.Snapshot = snapshotID
	if err := c.checkDriver(e); err != nil {
		return nil, err
	}
	if _, err := c.snapshots.SourceLocked(e); err != nil {
		return nil, err
	}
	if snap, _ := c.snapshots.GetLocked(snapshotID); snap.NoLayer {
		return nil, snap.CheckLayer()
	}
	if s.state == paused && s.reserved {
		return nil, fault.New(fault.SandboxNotReady, "sandbox %s is still being paused", s.id)
	}
	s.state = rollingBack
	return c.snapshots.RefLocked(snapshotID), nil
}

func (c *Cubelet) rollBack(ctx context.Context, s *Instance, snap *statestore.Snapshot, previous state) error {
	s.opMu.Lock()
	err := c.installSnapshot(ctx, s, snap)
	if err != nil {
		err = transitionError(ctx, fault.RollbackFailed, s, err)
		if previous == running {
			err = c.revertToRunning(ctx, s, s.status.Generation, err)
		} else {
			err = c.stayPaused(s, err)
		}
	}
	s.opMu.Unlock()
	if err == nil {
		err = point(ctx, "cubelet.rollback.given")
	}
	c.mu.Lock()
	c.snapshots.UnrefLocked(snap.ID)
	if s.state != rollingBack { // reverted, or being removed
		c.mu.Unlock()
		return transitionError(ctx, fault.RollbackFailed, s, err)
	}
	// Pass the reservation to the next generation without releasing the lock.
	var n *Instance
	s.reserved = false
	if err == nil {
		n, err = c.admitNextLocked(s, journal.RollingBack, s.status.Generation)
	}
	if err != nil {
		err = fault.Wrap(fault.RollbackFailed, err, "sandbox %s is paused with the state of snapshot %s", s.id, snap.ID)
		s.reserved = previous == running
		s.state, s.status.Phase, s.status.Failed = paused, journal.Paused, journal.NewFailure(s.status.Generation, err)
		c.mu.Unlock()
		c.releasePaused(s)
		return err
	}
	ctx, n.abort = context.WithCancelCause(ctx)
	c.mu.Unlock()
	if previous == running && !c.retry(s, "failed to stop a sandbox for a rollback", func(ctx context.Context) error { return c.release(ctx, s) }) {
		close(n.started)
		return fault.Wrap(fault.HostUnreachable, errStopping, "sandbox %s", s.id)
	}
	return c.resume(ctx, s, n, fault.RollbackFailed)
}

// installSnapshot makes the snapshot the saved state of s. The last journal write is the commit
// point, after which the sandbox's processes are discarded.
func (c *Cubelet) installSnapshot(ctx context.Context, s *Instance, snap *statestore.Snapshot) error {
	if err := c.updateStatus(s, func(e *journal.Status) { e.Phase = journal.RollingBack }); err != nil {
		return err
	}
	if err := point(ctx, "cubelet.rollback.journal"); err != nil {
		return err
	}
	saved, err := c.saved.Install(s.box.ID, s.status.Generation, snap)
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "saved state of sandbox %s", s.id)
	}
	if err := point(ctx, "cubelet.rollback.kept"); err != nil {
		return err
	}
	if err := c.updateStatus(s, func(e *journal.Status) { e.Saved = &saved }); err != nil {
		return err
	}
	s.cancelAlive()
	return nil
}

// stayPaused returns s to the paused state after a failed rollback.
func (c *Cubelet) stayPaused(s *Instance, cause error) error {
	generation := s.status.Generation
	if err := c.updateStatus(s, func(e *journal.Status) { e.Phase, e.Failed = journal.Paused, journal.NewFailure(generation, cause) }); err == nil {
		err = c.saved.Prune(s.box.ID, s.status.Saved.Dir)
		if err != nil {
			c.log.WarnContext(c.baseCtx, "failed to remove old saved state; the next transition will retry", "sandbox_id", s.id, "error", err.Error())
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.removing {
		s.state = paused
	}
	return cause
}
