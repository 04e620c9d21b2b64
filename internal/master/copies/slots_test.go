package copies

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlotsFollowTheirSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := 0
		s := newSlots(func() int { return size })
		for _, size = range []int{4, 16, 5} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			taken := 0
			for s.acquire(ctx) == nil {
				taken++
			}
			if cancel(); taken != size {
				t.Errorf("got %d slots, want %d", taken, size)
			}
			for range taken {
				s.release()
			}
		}
	})
}
