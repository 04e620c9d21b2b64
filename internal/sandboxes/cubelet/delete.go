package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// cleanupTimeout bounds one attempt to release a sandbox's resources.
const cleanupTimeout = 20 * time.Second

// Delete terminates a sandbox, waits until all its resources are removed, and reports whether it
// existed. It aborts a create or transition in progress. The removal continues if ctx ends.
func (c *Cubelet) Delete(ctx context.Context, id, reason string) (existed bool, err error) {
	c.abortInstall(id)
	c.mu.Lock()
	s, ok := c.sandboxes[id]
	if ok {
		c.terminateLocked(s, reason, errDeleted)
	}
	c.mu.Unlock()
	if !ok {
		return false, nil
	}
	return true, waitFor(ctx, s.removed)
}

// terminate starts the removal of the latest generation of s and returns that instance. A create or
// transition in progress is aborted with cause.
func (c *Cubelet) terminate(s *Instance, reason string, cause error) *Instance {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.terminateLocked(s, reason, cause)
}

func (c *Cubelet) terminateLocked(s *Instance, reason string, cause error) *Instance {
	for s.next != nil {
		s = s.next
	}
	if s.removing {
		return s
	}
	s.removing, s.state, s.reason = true, stopping, reason
	s.cancelAlive()
	s.abort(cause)
	c.abortUploadsLocked(s.id)
	c.wg.Go(func() { c.remove(s) })
	return s
}

// remove releases the resources and the journal entry of s, retrying until it succeeds. If the
// cubelet stops first, recovery finds the entry at the next start.
func (c *Cubelet) remove(s *Instance) {
	<-s.started
	ok := c.retry(s, "failed to remove sandbox", func(ctx context.Context) error {
		if err := c.release(ctx, s); err != nil {
			return err
		}
		return c.journal.Remove(s.box.ID)
	})
	if !ok {
		return
	}
	c.mu.Lock()
	if c.sandboxes[s.id] == s {
		delete(c.sandboxes, s.id)
	}
	delete(c.warm.instances, s.id)
	c.metrics.sandboxes.Set(float64(len(c.sandboxes)))
	c.mu.Unlock()
	close(s.removed)
	c.heartbeatSoon()
}

// retry calls do with exponential backoff until it succeeds or the cubelet stops, and at least
// once. It logs each failure with msg and reports whether do succeeded.
func (c *Cubelet) retry(s *Instance, msg string, do func(context.Context) error) bool {
	b := backoff.New(50*time.Millisecond, 5*time.Second)
	for {
		// Cleanup must finish even if the caller has left.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.baseCtx), cleanupTimeout)
		err := do(ctx)
		cancel()
		if err == nil {
			return true
		}
		c.log.ErrorContext(c.baseCtx, msg, slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		if b.Wait(c.baseCtx) != nil {
			return false
		}
	}
}

// release frees whichever host resources s holds, but keeps its journal entry. It is idempotent.
func (c *Cubelet) release(ctx context.Context, s *Instance) error {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	s.guest.Close()
	c.cores.Forget(s.box.ID)
	if s.isMachine() && len(s.spec.Volumes) > 0 { // a small limit would slow down their flush
		_ = s.group.LimitCPU(max(1000, s.spec.Resources.MilliCPU)) // the group may be gone
	}
	// Kill the processes first: they use the other resources.
	if err := killFrozen(ctx, s.driver, s.box.ID); err != nil {
		return err
	}
	if err := s.group.Destroy(ctx); err != nil {
		return err
	}
	if err := s.driver.Delete(ctx, s.box.ID); err != nil {
		return err
	}
	if err := c.roots.Unmount(s.box.ID); err != nil {
		return err
	}
	var parts errgroup.Group
	parts.Go(func() error { return c.releaseNetwork(ctx, s) })
	parts.Go(func() error { return os.RemoveAll(filepath.Join(c.boxDir(s), "runtime")) })
	parts.Go(func() error { return c.saved.RemoveAutosave(s.box.ID) })
	var err error
	if s.mounted {
		if err = c.mounts.Release(s.spec.ArtifactID); err == nil {
			s.mounted = false
		}
	}
	if err := errors.Join(err, parts.Wait()); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.reserved {
		s.reserved = false
		c.bumpRevisionLocked()
	}
	return nil
}

// killFrozen kills a sandbox through its driver, if that driver's sandboxes can be frozen so that
// SIGKILL alone does not end them.
func killFrozen(ctx context.Context, d driver, box string) error {
	if k, ok := d.(runtime.Killer); ok {
		return k.Kill(ctx, box)
	}
	return nil
}

// releaseNetwork destroys the network of s at most once, because another sandbox may take the
// address as soon as it is free.
func (c *Cubelet) releaseNetwork(ctx context.Context, s *Instance) error {
	if s.status.Released {
		return nil
	}
	if err := c.egress.Detach(ctx, s.status.Network); err != nil {
		return err
	}
	err := c.nets.Destroy(s.status.Network)
	c.mu.Lock()
	defer c.mu.Unlock()
	s.status.Released = err == nil
	return err
}

// awaitCleanup waits for done, but no longer than cleanupTimeout.
func awaitCleanup(done <-chan struct{}) {
	select {
	case <-done:
	case <-time.After(cleanupTimeout):
	}
}

// waitFor waits until done is closed, or returns the error of ctx if that ends first.
func waitFor(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
