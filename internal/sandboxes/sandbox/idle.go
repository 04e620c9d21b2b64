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
