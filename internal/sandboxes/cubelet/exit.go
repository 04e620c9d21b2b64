package cubelet

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// watch calls handleExit when the kernel of s exits, unless the cubelet stops first. The caller
// holds c.mu, except during recovery.
func (c *Cubelet) watch(s *Instance) {
	kernel := s.status.Kernel
	c.wg.Go(func() {
		if err := kernel.Wait(c.baseCtx); err == nil {
			c.handleExit(s)
		} else if c.baseCtx.Err() == nil {
			c.log.ErrorContext(c.baseCtx, "failed to watch sandbox", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		}
	})
}

// handleExit records that a sandbox exited on its own and releases its resources. The sandbox stays
// listed until it is deleted or jobs.Housekeeper removes it.
func (c *Cubelet) handleExit(s *Instance) {
	c.mu.Lock()
	memBytes, rebooted := s.spec.Resources.MemBytes, s.status.Kernel.FromEarlierBoot()
	c.mu.Unlock()
	cause, reason := exitCause(s, memBytes)
	if rebooted {
		reason = sandbox.ExitHostRestarted
	}
	if s.crashed() && c.pauseWithAutosave(s, reason) {
		c.metrics.exited.WithLabelValues(cause).Inc()
		return
	}
	if !c.markExited(s, reason) {
		return // the cubelet stopped it
	}
	c.metrics.exited.WithLabelValues(cause).Inc()
	c.log.WarnContext(c.baseCtx, "sandbox exited", slog.String("sandbox_id", s.id), slog.String("reason", reason))
	c.heartbeatSoon()
	c.retry(s, "failed to release the resources of an exited sandbox", func(ctx context.Context) error {
		if err := c.release(ctx, s); err != nil {
			return err
		}
		s.opMu.Lock()
		defer s.opMu.Unlock()
		c.mu.Lock()
		e, removing := s.entry(), s.removing
		c.mu.Unlock()
		if removing {
			return nil // the journal entry is being removed
		}
		return c.journal.Put(e)
	})
	c.heartbeatSoon()
}

func (s *Instance) crashed() bool {
	d, ok := s.driver.(runtime.Machine)
	return ok && d.Crashed(s.box)
}

// pauseWithAutosave makes a paused sandbox of one that has crashed, and reports whether it had an autosave for
// that. It keeps the generation; the master's reconciler follows the new state.
func (c *Cubelet) pauseWithAutosave(s *Instance, reason string) (done bool) {
	finished := c.retry(s, "failed to keep the autosave of a crashed sandbox", func(ctx context.Context) error {
		s.opMu.Lock()
		defer s.opMu.Unlock()
		c.mu.Lock()
		if s.state != running || c.saved.AutosavedAt(s.box.ID).IsZero() {
			c.mu.Unlock()
			return nil
		}
		e := s.entry()
		s.state = pausing // refuses other transitions
		c.mu.Unlock()
		_ = os.RemoveAll(s.box.Dir) // makes room on a full disk; release reports a failure
		err := c.saved.RecoverAutosave(ctx, &e, "in a crash of its virtual machine")
		c.mu.Lock()
		defer c.mu.Unlock()
		switch done = err == nil && e.Saved != nil && !s.removing; {
		case done:
			s.state, s.reason, s.status.Phase, s.status.Saved = paused, reason, e.Phase, e.Saved
			s.cancelAlive()
		case !s.removing:
			s.state = running
		}
		return err
	})
	if done {
		c.releasePaused(s)
	}
	return done || !finished // the next start recovers it
}

func (c *Cubelet) markExited(s *Instance, reason string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.state != running {
		return false
	}
	s.cancelAlive()
	s.state, s.reason = exited, reason
	s.status.EndedAt, s.status.Reason = time.Now().UTC(), reason
	return true
}

// exitCause returns why a sandbox exited, as a metric label and as a message.
func exitCause(s *Instance, memBytes int64) (cause, reason string) {
	switch {
	case s.crashed(): // its own kernel enforces the sandbox's limits
		return "runtime_failed", sandbox.ExitCrashed
	case s.group.OOMKills() > 0:
		return "oom", fmt.Sprintf("oom: the sandbox exceeded its memory limit of %d MiB", memBytes>>20)
	case s.group.PIDLimitHits() > 0:
		return "pids", fmt.Sprintf("pids: the sandbox exceeded its limit of %d host processes", maxPIDs)
	case s.endedOnDamage():
		return "memory_image_damaged", sandbox.ExitImageDamaged
	}
	return "exited", "exited: the sandbox's init process ended"
}
