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
func (c *Cubelet) Resume(ctx context.Context, id string, generation int64, filesOnly bool) error {
	c.awaitFinishing(ctx, id, generation)
	for {
		c.mu.Lock()
		s, t, owner, err := c.requestTransitionLocked(id, journal.Resuming, generation, paused)
		var n *Instance
		if err == nil && owner && s.state == paused {
			if n, err = c.admitNextLocked(s, journal.Resuming, generation); err != nil {
				c.cancelTransitionLocked(s, t)
			} else {
				n.filesOnly = filesOnly
			}
		}
		c.mu.Unlock()
		if again, err := awaitEviction(ctx, err); again {
			continue
		} else if err != nil {
			return err
		}
		switch {
		case n != nil:
			c.runTransition(ctx, n, t, c.cfg.Cubelet.StartTimeout+n.spec.Probe.Limit()+n.transferTime(), func(ctx context.Context) error { return c.resume(ctx, s, n, fault.ResumeFailed) })
		case owner:
			c.runTransition(ctx, s, t, saveTimeout, func(context.Context) error { return c.recordGeneration(s) })
		}
		return t.wait(ctx)
	}
}

// resume starts n from the saved state of s. If that fails, the sandbox stays paused.
func (c *Cubelet) resume(ctx context.Context, s, n *Instance, code *fault.Code) error {
	n.opMu.Lock()
	err := n.orDamage(c.restore(ctx, n))
	n.opMu.Unlock()
	c.mu.Lock()
	if err == nil && !n.removing {
		n.state = running
		close(n.started)
		c.watch(n)
		generation := n.status.Generation // a pause may write the status after the unlock
		c.mu.Unlock()
		c.measureSandbox(n)
		c.log.InfoContext(ctx, "sandbox resumed", slog.String("sandbox_id", n.id), slog.Int64("generation", generation))
		n.opMu.Lock()
		err := c.saved.Prune(n.box.ID, "")
		n.opMu.Unlock()
		if err != nil {
			c.log.WarnContext(ctx, "failed to remove old saved state; the next transition will retry", slog.String("sandbox_id", n.id), slog.String("error", err.Error()))
		}
		return nil
	}
	if err == nil || n.removing {
		close(n.started)
		c.mu.Unlock()
		return fault.Wrap(fault.SandboxGone, errors.Join(errDeleted, err), "sandbox %s", n.id)
	}
	c.mu.Unlock()
	return c.revertToPaused(ctx, s, n, transitionError(ctx, code, n, savedstate.OrDiskFault(err)))
}

// restore boots n from its saved state. The caller holds n.opMu.
func (c *Cubelet) restore(ctx context.Context, n *Instance) error {
	n.source = c.saved.Source(n.box.ID, n.status.Saved)
	n.source.Memory = n.source.Memory && !n.filesOnly
	if err := c.boot(ctx, n); err != nil {
		return err
	}
	if err := c.initGuest(ctx, n); err != nil {
		return err
	}
	c.mu.Lock()
	n.status.Phase, n.status.Saved = "", nil
	c.mu.Unlock()
	if err := c.activate(ctx, n); err != nil {
		return err
	}
	return n.endHold(ctx)
}

// revertToPaused releases n, which failed to start, and replaces it with a paused instance that has
// the saved state of s.
func (c *Cubelet) revertToPaused(ctx context.Context, s, n *Instance, cause error) error {
	c.mu.Lock()
	e := s.entry() // n may have cleared its saved state
	e.Generation, e.Failed, e.Phase = n.status.Generation, journal.NewFailure(n.status.Generation, cause), journal.Paused
	e.Network, e.Released, e.Kernel = n.status.Network, n.status.Released, n.status.Kernel
	n.status = e.Status
	c.mu.Unlock()
	c.retry(n, "failed to release the resources of a failed resume", func(ctx context.Context) error {
		if err := c.release(ctx, n); err != nil {
			return err
		}
		n.opMu.Lock()
		defer n.opMu.Unlock()
		c.mu.Lock()
		removing := n.removing
		c.mu.Unlock()
		if removing {
			return nil
		}
		e.Released, e.Kernel = true, runtime.Process{}
		return c.journal.Put(e)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(n.started)
	if n.removing {
		return cause
	}
	reverted := c.newInstance(e)
	reverted.state, reverted.reserved, reverted.reason = paused, false, s.reason
	close(reverted.started)
	c.replaceLocked(n, reverted)
	return cause
}
