package backlog

import (
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

func TestEarmarksLapseAfterDoublingTimes(t *testing.T) {
	var h earmark
	var lapses []int
	for minute := range 60 {
		now := time.Unix(int64(60*minute), 0)
		if h.update([]host.ID{"a"}, now); len(h.Hosts) == 0 && h.Since.Equal(now) {
			lapses = append(lapses, minute)
		}
	}
	if want := []int{6, 18, 40}; !slices.Equal(lapses, want) {
		t.Errorf("it lapsed in the minutes %v, want %v", lapses, want)
	}
}
