package spec

import (
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	NoTimeout         = -1
	MaxTimeoutSeconds = 365 * 24 * 60 * 60
)

// ExpiresAt returns the expiry of a sandbox that is used at now, or zero without a timeout.
func ExpiresAt(now time.Time, timeout time.Duration) time.Time {
	if timeout <= 0 {
		return time.Time{}
	}
	return now.Add(timeout)
}

// CheckTimeout validates an optional idle timeout.
func CheckTimeout(t *int64) error {
	if t != nil && *t != NoTimeout && (*t < 1 || *t > MaxTimeoutSeconds) {
		return fault.New(fault.InvalidInput, "timeout %d: must be 1 to %d seconds, or %d for no timeout",
			*t, int64(MaxTimeoutSeconds), NoTimeout)
	}
	return nil
}

// CheckRetention validates the paused_retention of a create.
func CheckRetention(r client.SandboxCreateRequest) error {
	switch n := r.PausedRetention; {
	case n < 0 || n > MaxTimeoutSeconds:
		return fault.New(fault.InvalidInput, "paused_retention %d: must be 0 to %d seconds", n, int64(MaxTimeoutSeconds))
	case n > 0 && r.OnTimeout != client.OnTimeoutPause:
		return fault.New(fault.InvalidInput, "paused_retention requires on_timeout %s", client.OnTimeoutPause)
	}
	return nil
}

// Timeout converts seconds to the stored form, in which zero means no timeout.
func Timeout(seconds int64) time.Duration {
	return max(0, time.Duration(seconds)*time.Second)
}

// CheckOnTimeout validates the action that follows a timeout.
func CheckOnTimeout(value string) error {
	if value != "" && value != client.OnTimeoutKill && value != client.OnTimeoutPause {
		return fault.New(fault.InvalidInput, "on_timeout %.64q: must be %s or %s", value, client.OnTimeoutKill, client.OnTimeoutPause)
	}
	return nil
}
