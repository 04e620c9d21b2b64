package cli

import (
	"testing"
	"time"
)

func TestAges(t *testing.T) {
	now := time.Now()
	for age, want := range map[time.Duration]string{-time.Minute: "0s", 119 * time.Second: "119s", 2 * time.Minute: "2m", 47 * time.Hour: "47h", 71 * time.Hour: "2d"} {
		if got := Age(now.Add(-age).Format(time.RFC3339Nano), now); got != want {
			t.Errorf("%s: got %s, want %s", age, got, want)
		}
	}
}
