package sandbox

import (
	"cmp"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Result is how a pause, resume or rollback has ended on the sandbox's host.
type Result struct {
	On         Event
	Err        error // of the call, which may have succeeded nevertheless
	Note       HostNote
	Generation Generation
	Driver     string
	IP         string
	SavedBytes int64
	WithMemory bool
}

// failureReasons are the prefixes of a sandbox's reason after a failed transition.
var failureReasons = map[Event]string{
	OnPauseFailed:    "last pause failed",
	OnResumeFailed:   "last resume failed",
	OnRollbackFailed: "last rollback failed",
	OnRollbackPaused: "rolled back, but not resumed",
}

func (r Result) paused() bool {
	return r.On == OnPaused || r.On == OnResumeFailed || r.On == OnRollbackPaused
}

// explain returns the sandbox's reason and loss after the transition t.
func (r Result) explain(t Transition) (string, Loss) {
	switch what, failed := failureReasons[r.On]; {
	case t.Idle && r.On == OnPauseFailed && errors.Is(r.Err, fault.StateConflict):
		return "", LossNone // A call arrived first.
	case failed && r.paused() && MetDamage(r.Err):
		return what + ": " + r.Err.Error(), LossDamage
	case r.On == OnResumeFailed && r.Err != nil && t.Loss.IsDamage():
		return what + ": " + r.Err.Error(), LossDamage // A full host has not repaired it.
	case r.On == OnResumeFailed && r.Err != nil && t.Loss == LossCrash:
		return what + " after a crash: " + r.Err.Error(), LossCrash
	case failed && r.Err != nil:
		return what + ": " + r.Err.Error(), LossNone
	case r.On == OnPaused && errors.Is(r.Err, fault.MemoryImageDamaged):
		return r.Err.Error(), LossDamage
	case r.On == OnPaused && r.Note.Loss() == LossCrash:
		return r.Note.explainCrash(), LossCrash
	case r.Note.Loss() == LossSalvaged:
		return string(r.Note), LossSalvaged
	}
	return "", LossNone
}

// Apply returns the row that follows from the result of its pending transition. Machine sets its state.
func (s Sandbox) Apply(r Result, now time.Time) Sandbox {
	l := &s.Lifecycle
	t, next := l.Pending, Transition{Cause: l.Pending.Why()}
	s.Reason, next.Loss = r.explain(t)
	l.Pending = next
	l.Generation = max(l.Generation, r.Generation)
	l.Driver = cmp.Or(r.Driver, l.Driver)
	if r.On == OnRolledBack || r.On == OnRollbackPaused {
		l.Snapshot = t.Snapshot
	}
	if r.paused() {
		s.applyPaused(r, t, now)
	} else {
		s.applyRunning(r, t, now)
	}
	return s
}

func (s *Sandbox) applyPaused(r Result, t Transition, now time.Time) {
	l, next := &s.Lifecycle, &s.Lifecycle.Pending
	s.IP = ""
	l.SavedBytes = r.SavedBytes
	l.WithMemory = r.WithMemory
	if next.Loss != LossCrash { // A drain must not start its programs again.
		next.Move = t.Move
	}
	next.PausedBy = t.PausedBy
	switch {
	case r.On == OnPaused && next.Loss != LossNone, t.Idle && !r.WithMemory:
		next.PausedBy = CauseHost // It has lost state, which a wake-up would hide from its user.
	case t.Idle && next.Loss.IsDamage():
		next.PausedBy = CauseIdle // Its timeout must not delete the intact files and the durable copy.
	case t.Idle:
		next.Idle = true
		next.UsageUS = t.UsageUS
		next.WantedUS = t.WantedUS
		return
	case r.On == OnPaused:
		next.PausedBy = t.Why()
	}
	if next.Loss == LossCrash && l.OnTimeout != Pause {
		return // A crash does not lift a timeout that deletes.
	}
	s.startRetention(now)
}

// startRetention sets the expiry of a sandbox whose ordinary pause begins.
func (s *Sandbox) startRetention(now time.Time) {
	s.ExpiresAt = time.Time{}
	if s.Options.PausedRetention > 0 && s.Lifecycle.Pending.PausedBy == CauseTimeout && s.Loss() == LossNone {
		s.ExpiresAt = now.Add(s.Options.Retention())
	}
}

func (s *Sandbox) applyRunning(r Result, t Transition, now time.Time) {
	l := &s.Lifecycle
	s.IP = r.IP
	l.SavedBytes = 0
	l.WithMemory = false
	if t.Idle { // Neither an idle pause nor a wake-up moves the expiry.
		l.Pending.UsageUS = t.UsageUS
		if t.WantedUS != 0 && s.Overdue(now) {
			s.Want(now)
		}
		return
	}
	remaining := l.Timeout
	if t.Move.From != "" {
		remaining = t.Move.Remaining
	}
	s.ExpiresAt = time.Time{}
	if remaining > 0 {
		s.ExpiresAt = now.Add(remaining)
	}
}
