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
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// cleanupTimeout bounds one attempt to release a sandbox's resources.
const cleanupTimeout = 20 * time.Second

// LastIncidents returns the list of a sandbox that is about to be deleted. What the delete itself cuts off is no incident.
func (c *Cubelet) LastIncidents(ctx context.Context, id string) *hostpb.Incidents {
	if s, err := c.Find(id); err == nil {
		s.lookForIncidents(ctx, lastLookTimeout)
	}
	return c.incidents.Read(id)
}

// Delete terminates a sandbox, waits until all its resources are removed, and reports whether it
// existed. It aborts a create or transition in progress. The removal continues if ctx ends.
// The removal of a rescheduled create keeps a later generation, which has moved here since.
func (c *Cubelet) Delete(ctx context.Context, id, reason string) (existed bool, err error) {
	c.ledger.abortInstall(id)
	c.ledger.Lock()
	s, ok := c.ledger.sandboxes[id]
	removes := ok && (!sandbox.LivesOn(reason) || s.status.Generation <= 1)
	if removes {
		s.terminateLocked(reason, errDeleted)
	}
	c.ledger.Unlock()
	if !removes {
		return ok, nil
	}
	return true, waitFor(ctx, s.removed)
}

// terminate starts the removal of the latest generation of s and returns that runner. A create or
// transition in progress is aborted with cause.
func (s *Runner) terminate(reason string, cause error) *Runner {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return s.terminateLocked(reason, cause)
}

func (s *Runner) terminateLocked(reason string, cause error) *Runner {
	for s.next != nil {
		s = s.next
	}
	if s.removingLocked() {
		return s
	}
	s.stepLocked(onDelete)
	s.reason = reason
	s.cancelAlive()
	s.abort(cause)
	s.ledger.abortUploadsLocked(s.id)
	s.env.wg.Go(func() { s.remove() })
	return s
}

// remove releases the resources and the journal entry of s, retrying until it succeeds. If the
// cubelet stops first, recovery finds the entry at the next start.
func (s *Runner) remove() {
	<-s.started
	ok := s.retry("failed to remove sandbox", func(ctx context.Context) error {
		if err := s.release(ctx); err != nil {
			return err
		}
		return s.env.journal.Remove(s.boxID)
	})
	if !ok {
		return
	}
	s.ledger.Lock()
	if s.ledger.sandboxes[s.id] == s {
		delete(s.ledger.sandboxes, s.id)
	}
	delete(s.ledger.pooled, s.id)
	s.env.metrics.sandboxes.Set(float64(len(s.ledger.sandboxes)))
	s.ledger.Unlock()
	close(s.removed)
	s.env.heartbeatSoon()
}

// retry calls do with exponential backoff until it succeeds or the cubelet stops, and at least
// once. It logs each failure with msg and reports whether do succeeded.
func (s *Runner) retry(msg string, do func(context.Context) error) bool {
	b := backoff.New(50*time.Millisecond, 5*time.Second)
	for {
		// Cleanup must finish even if the caller has left.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(s.env.baseCtx), cleanupTimeout)
		err := do(ctx)
		cancel()
		if err == nil {
			return true
		}
		s.env.log.ErrorContext(s.env.baseCtx, msg, slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		if b.Wait(s.env.baseCtx) != nil {
			return false
		}
	}
}

// release frees whichever host resources s uses, but keeps its journal entry. It is idempotent.
func (s *Runner) release(ctx context.Context) error {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	if err := s.releaseRuntime(ctx); err != nil {
		return err
	}
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.reserved {
		s.reserved = false
		s.ledger.bumpRevisionLocked()
	}
	return nil
}

// releaseRuntime is release without the reservation. The caller holds s.opMu.
func (s *Runner) releaseRuntime(ctx context.Context) error {
	s.guest.Close()
	s.env.cores.Forget(s.box.ID)
	if s.can.Machine && len(s.spec.Volumes) > 0 { // a small limit would slow down their flush
		_ = s.group.LimitCPU(max(1000, s.size().MilliCPU)) // the group may be gone
	}
	if err := fail.Point("cubelet.release.killing"); err != nil {
		return err
	}
	// Kill the processes first: they use the other resources.
	if err := s.driver.Kill(ctx, s.box.ID); err != nil {
		return err
	}
	if err := s.group.Destroy(ctx); err != nil {
		return err
	}
	if err := s.driver.Delete(ctx, s.box.ID); err != nil {
		return err
	}
	if err := s.env.roots.Unmount(s.box.ID); err != nil {
		return err
	}
	var parts errgroup.Group
	parts.Go(func() error { return s.releaseNetwork(ctx) })
	parts.Go(func() error {
		return errors.Join(os.RemoveAll(filepath.Join(s.boxDir(), "runtime")),
			os.RemoveAll(s.guestDir()), os.RemoveAll(s.env.saved.Origin(s.boxID)))
	})
	parts.Go(func() error { return os.RemoveAll(filepath.Join(s.boxDir(), "last-pause")) }) // of a sandbox that 0.6.0 woke
	parts.Go(func() error { return s.env.saved.RemoveAutosave(s.boxID) })
	if s.box.ID != s.boxID { // a resume may have failed before it emptied its standby's directory
		parts.Go(func() error { return s.env.journal.Remove(s.box.ID) })
	}
	var err error
	if s.mounted {
		if err = s.env.mounts.Release(s.spec.ArtifactID); err == nil {
			s.mounted = false
		}
	}
	return errors.Join(err, s.releaseVersions(), parts.Wait())
}

// releaseNetwork destroys the network of s at most once, because another sandbox may take the
// address as soon as it is free.
func (s *Runner) releaseNetwork(ctx context.Context) error {
	if s.status.Released {
		return nil
	}
	if _, current, _ := s.observe(); current == stopping {
		s.env.egress.Dismiss(s.status.Network)
	}
	if err := s.env.egress.Detach(ctx, s.status.Network); err != nil {
		return err
	}
	err := s.env.nets.Destroy(s.status.Network)
	s.ledger.Lock()
	defer s.ledger.Unlock()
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
