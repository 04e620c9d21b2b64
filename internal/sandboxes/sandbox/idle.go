package sandbox

import (
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// ReasonIdle is the reason of an idle pause, which a host rejects if the sandbox is in use again.
const ReasonIdle = "idle"

// The limits of the time without use before an idle pause.
const (
	MinIdlePause = 100 * time.Millisecond
	MaxIdlePause = 24 * time.Hour
)

// CheckIdlePause validates the time without use before an idle pause.
func CheckIdlePause(d time.Duration) error {
	if d < MinIdlePause || d > MaxIdlePause {
		return fault.New(fault.InvalidInput, "idle pause %s: must be 100ms to 24h", d)
	}
	return nil
}

// Idle reports whether the sandbox is between the start of an idle pause and the end of its wake-up.
// To its users it still runs: any use wakes it, and its timeout applies.
func (s Sandbox) Idle() bool {
	return s.Lifecycle.Pending.Idle && (s.State == Pausing || s.State == Paused || s.State == Resuming)
}

// PausedForMove reports whether a drain must resume the sandbox.
func (s Sandbox) PausedForMove() bool { return s.Moving() && !s.Idle() }

// Asleep reports whether the sandbox is idle and not in transition.
func (s Sandbox) Asleep() bool { return s.Idle() && s.State == Paused }
