package cubelet

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// watch calls handleExit when the kernel of s exits, unless the cubelet stops first. The caller
// holds the ledger's lock, except during recovery.
func (s *Runner) watch() {
	s.pinWhileSerial()
	kernel := s.status.Kernel
	s.env.wg.Go(func() {
		if err := kernel.Wait(s.env.baseCtx); err == nil {
			s.handleExit()
		} else if s.env.baseCtx.Err() == nil {
			s.env.log.ErrorContext(s.env.baseCtx,
				"failed to watch sandbox", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		}
	})
}

// handleExit records that a sandbox exited on its own and releases its resources. The sandbox stays
// listed until it is deleted or jobs.Housekeeper removes it.
func (s *Runner) handleExit() {
	s.ledger.Lock()
	memBytes, rebooted := s.size().MemBytes, s.status.Kernel.FromEarlierBoot()
	s.ledger.Unlock()
	cause, reason := exitCause(s, memBytes)
	if rebooted {
		reason = sandbox.ExitHostRestarted
	}
	if (s.crashed() || reason == sandbox.ExitImageDamaged) && s.pauseWithAutosave(reason) {
		s.env.metrics.exited.WithLabelValues(cause).Inc()
		return
	}
	if !s.markExited(reason) {
		return // the cubelet stopped it
	}
	s.env.metrics.exited.WithLabelValues(cause).Inc()
	s.env.log.WarnContext(s.env.baseCtx, "sandbox exited", slog.String("sandbox_id", s.id), slog.String("reason", reason))
	s.env.heartbeatSoon()
	s.retry("failed to release the resources of an exited sandbox", func(ctx context.Context) error {
		if err := s.release(ctx); err != nil {
			return err
		}
		s.opMu.Lock()
		defer s.opMu.Unlock()
		e, ok := s.entryUnlessRemoving()
		if !ok {
			return nil // the journal entry is being removed
		}
		return s.env.journal.Put(e)
	})
	s.env.heartbeatSoon()
}

func (s *Runner) crashed() bool { return s.driver.Crashed(s.box) }

// pauseWithAutosave makes a paused sandbox of one that has crashed or touched a damaged page, and reports whether it had
// an autosave or its own origin for that. It keeps the generation; the master's reconciler follows the new state.
func (s *Runner) pauseWithAutosave(reason string) (done bool) {
	when, damaged := "in a crash of its virtual machine", reason == sandbox.ExitImageDamaged
	if damaged {
		when = "on a damaged page"
		reason = reason + "; what it did since its last resume, rollback or autosave is lost"
	}
	finished := s.retry("failed to keep the autosave of a crashed sandbox", func(ctx context.Context) error {
		s.opMu.Lock()
		defer s.opMu.Unlock()
		s.ledger.Lock()
		if s.state != running || s.env.saved.AutosavedAt(s.boxID).IsZero() && !s.env.saved.HasOwnOrigin(s.boxID) {
			s.ledger.Unlock()
			return nil
		}
		e := s.entry()
		s.stepLocked(onPause) // refuses other transitions
		s.ledger.Unlock()
		if damaged {
			e.Reason = reason
		} else {
			_ = os.RemoveAll(s.box.Dir) // makes room on a full disk; release reports a failure
		}
		err := s.env.saved.RecoverOrigin(&e)
		if err == nil {
			err = s.env.saved.RecoverAutosave(ctx, &e, when)
		}
		s.ledger.Lock()
		defer s.ledger.Unlock()
		if done = err == nil && e.Saved != nil && !s.removingLocked(); !done {
			s.stepLocked(onReverted)
			return err
		}
		s.stepLocked(onSaved)
		s.reason = reason
		s.status.Phase = e.Phase
		s.status.Saved = e.Saved
		s.status.Reason = e.Reason
		s.cancelAlive()
		return nil
	})
	if done {
		s.releasePaused()
	}
	return done || !finished // the next start recovers it
}

func (s *Runner) markExited(reason string) bool {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.state != running {
		return false
	}
	s.cancelAlive()
	s.stepLocked(onExit)
	s.reason = reason
	s.status.EndedAt = time.Now().UTC()
	s.status.Reason = reason
	return true
}

// exitCause returns why a sandbox exited, as a metric label and as a message.
func exitCause(s *Runner, memBytes int64) (cause, reason string) {
	switch {
	case s.crashed(): // its own kernel enforces the sandbox's limits
		return "runtime_failed", sandbox.ExitCrashed
	case s.endedOnDamage():
		return "memory_image_damaged", sandbox.ExitImageDamaged
	case s.group.OOMKills() > 0:
		return "oom", fmt.Sprintf("oom: the sandbox exceeded its memory limit of %d MiB", memBytes>>20)
	case s.group.PIDLimitHits() > 0:
		return "pids", fmt.Sprintf("pids: the sandbox exceeded its limit of %d host processes", maxPIDs)
	}
	return "exited", "exited: the sandbox's init process ended"
}
