package spec

import (
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
)

const (
	NoTimeout         = -1                 // a timeout that never comes
	MaxTimeoutSeconds = 365 * 24 * 60 * 60 // in seconds
)

// ExpiresAt is when the time of a sandbox that is used now is up.
func ExpiresAt(now time.Time, timeout time.Duration) time.Time {
	if timeout <= 0 {
		return time.Time{}
	}
	return now.Add(timeout)
}

// CheckTimeout refuses what is no time of a sandbox.
func CheckTimeout(t *int64) error {
	if t != nil && *t != NoTimeout && (*t < 1 || *t > MaxTimeoutSeconds) {
		return fault.New(fault.InvalidInput, "timeout %d: 1 to %d seconds, or %d for none", *t, int64(MaxTimeoutSeconds), NoTimeout)
	}
	return nil
}

// Timeout is a timeout as it is kept: none is zero.
func Timeout(seconds int64) time.Duration {
	return max(0, time.Duration(seconds)*time.Second)
}

// CheckOnTimeout validates the action that follows a timeout.
func CheckOnTimeout(word string) error {
	if word != "" && word != cubeapi.OnTimeoutKill && word != cubeapi.OnTimeoutPause {
		return fault.New(fault.InvalidInput, "on_timeout %.64q: %s or %s", word, cubeapi.OnTimeoutKill, cubeapi.OnTimeoutPause)
	}
	return nil
}

// CheckPausable refuses a timeout that could never take effect on driver.
func CheckPausable(onTimeout, driver string) error {
	if onTimeout == cubeapi.OnTimeoutPause && driver == host.DriverMicroVM {
		return fault.New(fault.Unsupported, "on_timeout pause: driver %s cannot pause; use kill, or another driver", driver)
	}
	return nil
}
