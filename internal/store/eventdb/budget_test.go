package eventdb

import (
	"testing"
	"time"
)

func TestBudgetRefillsUpToItsBurst(t *testing.T) {
	var b budget
	now := time.Unix(1e9, 0)
	for _, step := range []struct{ hours, wantMiB int }{{0, 64}, {0, 0}, {3, 32}, {100, 64}} {
		got := 0
		for now = now.Add(time.Duration(step.hours) * time.Hour); b.take(now, 1<<20); {
			got++
		}
		if got != step.wantMiB {
			t.Errorf("%+v: took %d MiB", step, got)
		}
	}
}
