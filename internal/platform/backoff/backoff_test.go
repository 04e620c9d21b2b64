package backoff_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

func TestDelay(t *testing.T) {
	for _, c := range []struct {
		initial, limit time.Duration
		doublings      int
		want           time.Duration
	}{
		{3, 100, -1, 3},
		{3, 100, 0, 3},
		{3, 100, 5, 96},
		{3, 100, 6, 100},
		{200, 100, 0, 100},
		{0, 100, 70, 0},
		{time.Second, math.MaxInt64, 40, math.MaxInt64},
		{time.Second, time.Hour, math.MaxInt, time.Hour},
	} {
		if got := backoff.Delay(c.initial, c.limit, c.doublings); got != c.want {
			t.Errorf("Delay(%d, %d, %d) = %d, want %d", c.initial, c.limit, c.doublings, got, c.want)
		}
	}
}

func TestWaitDoublesUntilResetOrCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := backoff.New(time.Second, 5*time.Second)
		for _, seconds := range []int{1, 2, 4, 5, 5} {
			start := time.Now()
			if err := b.Wait(t.Context()); err != nil || time.Since(start) != time.Duration(seconds)*time.Second {
				t.Errorf("waited %s, want %d s: %v", time.Since(start), seconds, err)
			}
		}
		b.Reset()
		if got := b.Next(); got != time.Second {
			t.Errorf("the first delay after Reset is %s", got)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := b.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Wait returned %v after its context ended", err)
		}
	})
}

func TestSleepWithoutDelayReportsAnEndedContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 100 { // a select with both cases ready picks at random
		if err := backoff.Sleep(ctx, 0); !errors.Is(err, context.Canceled) {
			t.Fatalf("Sleep returned %v", err)
		}
	}
}
