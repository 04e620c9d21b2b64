package workspace

import (
	"errors"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestSlowAttemptsToPublishEndSooner(t *testing.T) {
	for each, want := range map[time.Duration]int{time.Second: maxPublishRetries + 1, 15 * time.Minute: 2} {
		p := &Publication{State: PublicationPending}
		a, attempts := &Aggregate{Change: &Change{Now: time.Unix(1, 0)}, Run: &Run{Publication: p}}, 0
		for ; p.Pending(); attempts++ {
			a.Now = a.Now.Add(each)
			if err := a.EndPublication(0, PullRequest{}, fault.New(fault.ForgeUnavailable, "down"), 0); err != nil {
				t.Fatal(err)
			}
		}
		if attempts != want {
			t.Errorf("got %d attempts of %s, want %d", attempts, each, want)
		}
	}
}

func TestEachConfidentialIssueNeedsConsent(t *testing.T) {
	on := func(issue string, p *Publication) *Run {
		return &Run{Options: RunOptions{Confidential: issue}, Publication: p}
	}
	published := on("y", &Publication{})
	if err := (PublishOptions{}).Check(on("y", nil), Lineage{published}); err != nil {
		t.Errorf("the same issue: %v", err)
	}
	if err := (PublishOptions{}).Check(on("y", nil), Lineage{on("x", nil), published}); !errors.Is(err, fault.ConfidentialSource) {
		t.Errorf("another issue in between: got %v", err)
	}
}
