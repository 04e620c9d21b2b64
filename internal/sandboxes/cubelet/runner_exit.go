package cubelet

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const exitOfInit = "exited: the sandbox's init process ended"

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

// handleExit pauses a sandbox that has ended on its own, or else records its exit and releases its resources.
// The sandbox then stays listed until it is deleted or jobs.Housekeeper removes it.
func (s *Runner) handleExit() {
	s.ledger.Lock()
	memBytes, rebooted := s.size().MemBytes, s.status.Kernel.FromEarlierBoot()
	s.ledger.Unlock()
	cause, reason := exitCause(s, memBytes)
	if rebooted {
		reason = sandbox.ExitHostRestarted
	}
	if !s.spec.Throwaway && s.pauseAfterCrash(reason) {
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

func (s *Runner) markExited(reason string) bool {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.state != running {
		return false
	}
	s.noteCrashLocked(reason)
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
	return "exited", exitOfInit
}
