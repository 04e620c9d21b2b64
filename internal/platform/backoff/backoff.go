// Package backoff computes and waits for exponentially growing delays between retries.
package backoff

import (
	"context"
	"time"
)

// Backoff yields delays that double from an initial value up to a limit. It is not safe for
// concurrent use.
type Backoff struct {
	initial, limit time.Duration
	retries        int
}

// New returns a Backoff whose first delay is initial and whose delays never exceed limit.
func New(initial, limit time.Duration) *Backoff {
	return &Backoff{initial: initial, limit: limit}
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration {
	b.retries++
	return Delay(b.initial, b.limit, b.retries-1)
}

// Wait sleeps for the next delay, as Sleep does.
func (b *Backoff) Wait(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset starts over from the initial delay.
func (b *Backoff) Reset() { b.retries = 0 }

// Delay returns initial doubled the given number of times, but at most limit.
func Delay(initial, limit time.Duration, doublings int) time.Duration {
	doublings = max(doublings, 0)
	if initial > limit>>doublings {
		return limit
	}
	return initial << doublings
}

// Sleep waits for d. If ctx ends first, it returns ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}
