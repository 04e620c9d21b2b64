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

// MaxGPUWait is how long the wake-up of a sandbox with cards may wait for its turn.
const MaxGPUWait = time.Hour

// WakeLimit returns how long a wake-up of s may wait for room, given the limit for a sandbox without cards.
func (s Sandbox) WakeLimit(usual time.Duration) time.Duration {
	if s.Resources.GPUs > 0 {
		return max(usual, MaxGPUWait)
	}
	return usual
}

// WithEffectiveTimeout returns s with a timeout that is no shorter than the time that it has left. A connect or a refresh
// can leave it more than its timeout, and a copy must not expire sooner than its source.
func (s Sandbox) WithEffectiveTimeout(now time.Time) Sandbox {
	switch l := &s.Lifecycle; {
	case !s.Expires(), l.Timeout == 0, l.Pending.Failures > 0: // After a failed pause, the expiry is the time of the retry.
	case s.ExpiresAt.IsZero():
		l.Timeout = 0
	default:
		l.Timeout = max(l.Timeout, s.ExpiresAt.Sub(now).Truncate(time.Second))
	}
	return s
}
