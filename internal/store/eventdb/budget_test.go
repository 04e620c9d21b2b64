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

func TestTimeoutsOfAThousandSandboxesFit(t *testing.T) {
	b := budget{purpose: forTimeouts}
	for minute := range int64(7 * 24 * 60) {
		if !b.take(time.Unix(1e9+60*minute, 0), 1000*(rowBytes+500)) {
			t.Fatalf("used up after %d minutes", minute)
		}
	}
}

func TestChangesOfPhaseNeedNoBudget(t *testing.T) {
	for _, e2b := range []string{"", "sandbox.lifecycle.paused"} {
		if keep, err := (budgets{}).fit(t.Context(), nil, &Event{Type: "sandbox.updated", E2BType: e2b}); !keep {
			t.Errorf("%q is dropped: %v", e2b, err)
		}
	}
}
