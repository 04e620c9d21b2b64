package cubelet

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	firstUseGrace = time.Second      // for the call that a sandbox was started for
	restartGrace  = 15 * time.Second // for clients to reattach after a restart of the cubelet
	reattachGrace = 2 * time.Minute  // how long the guest keeps a command for its client

	idleMinBackoff = 30 * time.Second // after a failed pause
	idleMaxBackoff = 30 * time.Minute
	idleRepeat     = time.Second // before a report that had no effect is repeated
	maxIdlePauses  = 8           // in progress on a host

	maxDetached    = 64 // commands of one sandbox that await their clients
	maxCommandName = 64 // bytes of an ID from the guest
)

// idleTimer decides when a sandbox's idle pause is due. Only the host sees the calls of all masters and
// proxies. It reports an idle sandbox in a heartbeat, and checks again when the master requests the pause.
type idleTimer struct {
	uses      int
	due       time.Time
	notBefore time.Time            // unlike due, a use does not reset it
	detached  map[string]time.Time // by command ID: until when its client may return
	failures  int
	timer     *time.Timer

	// Only a sandbox with cards has these: see inspectCardUse.
	cpu         cpuMark // from the end of the last use or the last inspection
	sparesCards bool    // an inspection since the last use has found that nothing needs them
}

func (t *idleTimer) remaining() time.Duration {
	d := max(time.Until(t.due), time.Until(t.notBefore))
	for _, until := range t.detached {
		d = max(d, time.Until(until))
	}
	return d
}

func (s *Runner) isIdleLocked() bool {
	return s.isUnusedLocked() && (s.spec.Resources.GPUs == 0 || s.idle.sparesCards)
}

// isUnusedLocked reports whether s has had no call for the time of its idle pause.
func (s *Runner) isUnusedLocked() bool {
	return s.spec.IdlePause > 0 && s.state == running && s.idle.uses == 0 && s.idle.remaining() <= 0
}

// Use returns the context of a user's call, which ends with the sandbox. No idle pause begins until cancel is called.
func (s *Runner) Use(ctx context.Context) (_ context.Context, cancel context.CancelFunc) {
	ctx, end := s.WithLifetime(ctx)
	if s.spec.IdlePause <= 0 {
		return ctx, end
	}
	s.update(func() { s.idle.uses++ })
	return ctx, sync.OnceFunc(func() {
		end()
		cpu := s.markCPU()
		s.update(func() {
			s.idle.uses--
			s.idle.cpu = cpu
			s.idle.sparesCards = false
			s.idle.due = time.Now().Add(s.spec.IdlePause)
			s.armIdleLocked(s.idle.remaining())
		})
	})
}

// ExpectReattach records, before the end of a Use, whether a command has lost its client and still runs.
func (s *Runner) ExpectReattach(command string, expected bool) {
	if s.spec.IdlePause <= 0 || command == "" || len(command) > maxCommandName {
		return
	}
	s.update(func() {
		t, now := &s.idle, time.Now()
		maps.DeleteFunc(t.detached, func(id string, until time.Time) bool { return id == command || until.Before(now) })
		switch until := now.Add(reattachGrace); {
		case !expected:
		case t.detached == nil:
			t.detached = map[string]time.Time{command: until}
		case len(t.detached) < maxDetached:
			t.detached[command] = until
		default:
			t.notBefore = until
		}
	})
}

// idleEventLocked follows a change of the sandbox's state.
func (s *Runner) idleEventLocked(on event) {
	if s.spec.IdlePause <= 0 {
		return
	}
	t := &s.idle
	t.cpu = cpuMark{}
	t.sparesCards = false
	// A program that has opened the device just before the pause is no reason to keep the card for longer than it runs.
	openedDevice := s.status.Failed != nil && s.status.Failed.Detail.Code == fault.GPUInUse.Name
	if on == onReverted && s.reason == sandbox.ReasonIdle && !openedDevice {
		t.notBefore = time.Now().Add(backoff.Delay(idleMinBackoff, idleMaxBackoff, t.failures))
		t.failures++
	}
	t.due = time.Now().Add(max(s.spec.IdlePause, firstUseGrace))
	s.armIdleLocked(t.remaining())
}

// armIdleLocked triggers a heartbeat after d, if the sandbox is idle then.
func (s *Runner) armIdleLocked(d time.Duration) {
	if s.idle.timer != nil {
		s.idle.timer.Stop()
	}
	if s.state != running {
		return
	}
	s.idle.timer = time.AfterFunc(d, func() {
		s.inspectCardUse()
		s.update(func() {
			if s.isIdleLocked() {
				s.env.heartbeatSoon()
			}
		})
	})
}

// reportIdleLocked returns the generations of the sandboxes to pause next. The end of each pause triggers
// another heartbeat.
func (l *ledger) reportIdleLocked() map[string]int64 {
	idle, free := map[string]int64{}, maxIdlePauses
	for _, t := range l.transitions {
		if t.phase == journal.Pausing {
			free--
		}
	}
	for id, s := range l.sandboxes {
		if len(idle) < free && s.isIdleLocked() && l.transitions[id] == nil {
			idle[id] = s.status.Generation
			s.armIdleLocked(idleRepeat)
		}
	}
	return idle
}

var errInUseAgain = errors.New("it is in use again")

// rejectIdlePause moves a sandbox to the generation of the pause, and leaves it running.
func (s *Runner) rejectIdlePause(generation int64) error {
	cause := fault.Wrap(fault.StateConflict, errInUseAgain, "sandbox %s", s.id)
	s.opMu.Lock()
	s.update(func() {
		s.status.Generation = generation
		s.status.Failed = journal.NewFailure(generation, cause)
	})
	s.opMu.Unlock()
	return errors.Join(cause, s.recordGeneration())
}
