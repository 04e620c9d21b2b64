package integrity

import (
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

func TestCheckerSchedule(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		last   lastCheck
		change durabledb.Condition
		want   time.Duration
	}{
		"a small store":    {last: lastCheck{took: time.Second}, want: time.Hour},
		"a large store":    {last: lastCheck{took: time.Minute}, want: 1000 * time.Minute},
		"a huge store":     {last: lastCheck{took: day}, want: 7 * day},
		"a long outage":    {last: lastCheck{failures: 100}, want: time.Hour},
		"new damage":       {change: durabledb.Condition{Damaged: true}, want: time.Minute},
		"permanent damage": {last: lastCheck{failures: 100}, change: durabledb.Condition{Damaged: true}, want: 7 * day},
		"a new upload":     {change: durabledb.Condition{Manifest: "new"}, want: time.Hour},
		"a lost image":     {change: durabledb.Condition{ImageState: "failed"}},
		"a rebuilt image":  {change: durabledb.Condition{ImageSHA256: "other"}},
	} {
		start, got := time.Unix(1e9, 0), time.Duration(0)
		c.last.at = start
		ck := Checker{Service: &Service{Copies: copies.New(copies.Config{Interval: 5 * time.Second})}, checks: map[string]*lastCheck{"": &c.last}, pass: 2}
		for got <= c.want && len(ck.due([]durabledb.Condition{c.change}, start.Add(got))) == 0 {
			got += time.Minute
		}
		if got != c.want {
			t.Errorf("%s: the next check is after %s, want %s", name, got, c.want)
		}
	}
}
