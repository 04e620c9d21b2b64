package periodic_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

func TestStopWaitsForTheCallInProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		finished := 0
		stop := periodic.Start(t.Context(), time.Minute, func(context.Context) {
			time.Sleep(10 * time.Second)
			finished++
		})
		time.Sleep(2*time.Minute + time.Second)
		stop()
		if finished != 2 {
			t.Errorf("%d calls finished, want 2", finished)
		}
	})
}
