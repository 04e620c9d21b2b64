package cubelet

import (
	"context"
	"log/slog"
	"time"
)

// An idle pause takes a sandbox's cards away, possibly for an hour. So it also waits for the work that a sandbox does
// without a call, such as a program that an agent has typed into tmux and that has yet to open the device.
const (
	busyMilliCPU   = 100                    // A sandbox that uses more than this is busy.
	minCardRecheck = 250 * time.Millisecond // between two looks at a sandbox that needs its cards
)

// cpuMark is the CPU time that a sandbox had used at some moment.
type cpuMark struct {
	at     time.Time
	micros int64
}

// markCPU returns the present mark of s, or none if s has no cards.
func (s *Runner) markCPU() cpuMark {
	if s.spec.Resources.GPUs == 0 {
		return cpuMark{}
	}
	return cpuMark{time.Now(), s.group.CPUMicros()}
}

// inspectCardUse decides whether a sandbox with cards may be reported as idle, once it has had no call for long enough.
func (s *Runner) inspectCardUse() {
	s.ledger.Lock()
	unused, since := s.isUnusedLocked(), s.idle.cpu
	s.ledger.Unlock()
	if !unused || s.spec.Resources.GPUs == 0 {
		return
	}
	now := s.markCPU()
	needed := s.wasBusy(since, now) || s.usesDeviceOrNetwork()
	s.update(func() {
		if !s.isUnusedLocked() || s.idle.cpu != since {
			return // A call has come meanwhile, and its end starts the timer again.
		}
		s.idle.cpu = now
		s.idle.sparesCards = !needed
		if needed {
			s.armIdleLocked(max(s.spec.IdlePause, minCardRecheck))
		}
	})
}

// wasBusy reports whether s has used much CPU between two marks. Without the first, it cannot tell and assumes so.
func (s *Runner) wasBusy(from, to cpuMark) bool {
	limit := min(busyMilliCPU, s.size().MilliCPU/2)
	return from.at.IsZero() || (to.micros-from.micros)*1000 > limit*to.at.Sub(from.at).Microseconds()
}

// usesDeviceOrNetwork also reports true if it cannot find out, because a pause could break either use.
func (s *Runner) usesDeviceOrNetwork() bool {
	ctx, cancel := context.WithTimeout(s.alive, supervisorTimeout)
	defer cancel()
	e, _, _ := s.observe()
	uses, err := s.driver.HoldsGPU(ctx, e.RuntimeID())
	if err == nil && !uses && e.Egress != nil {
		uses, err = e.Network.Connected()
	}
	if err != nil && s.alive.Err() == nil {
		s.env.log.WarnContext(ctx, "cannot tell whether an idle sandbox needs its GPU, so it keeps running",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	return uses || err != nil
}
