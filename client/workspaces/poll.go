package workspaces

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	firstPollDelay = 10 * time.Millisecond
	maxPollDelay   = 500 * time.Millisecond
	// maxVersionAttempts bounds the retries of a write that others keep overtaking.
	maxVersionAttempts = 10
)

// versioned is the body of a write that names the version it is based on.
type versioned struct {
	Version   int64  `json:"version"`
	SessionID string `json:"sessionId,omitempty"`
}

// withCurrentVersion repeats write, which reads a version and sends it, while that version is stale.
func withCurrentVersion[T any](write func() (T, error)) (T, error) {
	for attempt := 1; ; attempt++ {
		result, err := write()
		if attempt == maxVersionAttempts || !errors.Is(err, fault.VersionConflict) {
			return result, err
		}
	}
}

// poll calls check until it is done or fails.
func poll(ctx context.Context, check func() (done bool, _ error)) error {
	delays := backoff.New(firstPollDelay, maxPollDelay)
	for {
		if done, err := check(); done || err != nil {
			return err
		}
		if err := delays.Wait(ctx); err != nil {
			return err
		}
	}
}

// pollFor is poll that gives up after limit without an error. The request that follows it gets
// the server's explanation.
func pollFor(ctx context.Context, limit time.Duration, check func() (done bool, _ error)) error {
	deadline := time.Now().Add(limit)
	return poll(ctx, func() (bool, error) {
		done, err := check()
		return done || time.Now().After(deadline), err
	})
}
