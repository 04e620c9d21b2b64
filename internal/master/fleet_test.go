package master

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/host"
)

// Whatever the view showed of a host, and whatever a reading under way has found:
// the first look after a report shows the report, and a report that is no news
// costs no reading.
func TestAReportIsNotLostToAReading(t *testing.T) {
	const staleAfter = time.Minute
	now := time.Unix(1_800_000_000, 0)
	row := func(ready bool, silent time.Duration) []host.Facts {
		return []host.Facts{{Registration: host.Registration{ID: "a"}, Status: host.Status{Ready: ready}, HeardAt: now.Add(-silent)}}
	}
	rows := map[string][]host.Facts{
		"absent":        nil,
		"ready":         row(true, 0),
		"not ready":     row(false, 0),
		"silent":        row(true, 2*staleAfter),
		"nearly silent": row(true, staleAfter-viewAge/2),
	}
	names := slices.Sorted(maps.Keys(rows))
	for _, shown := range append(names, "never read") {
		for _, found := range names {
			for _, said := range []string{"ready", "not ready"} {
				t.Run(fmt.Sprintf("shown %s, found %s, says %s", shown, found, said), func(t *testing.T) {
					stored, meanwhile := rows[shown], func() {}
					f := newFleet(func(context.Context) ([]host.Facts, time.Time, error) {
						defer meanwhile()
						return slices.Clone(stored), now, nil
					}, staleAfter)
					look := func() host.Facts {
						v, _, err := f.now(t.Context())
						if err != nil {
							t.Fatal(err)
						}
						h, _ := v.Host("a")
						return h
					}
					if shown != "never read" {
						look()
					}

					stored, meanwhile = rows[found], func() {
						stored, meanwhile = rows[said], func() {}
						f.heard("a", stored[0].Status)
					}
					f.changed()
					look()
					if asked := f.asked.Load(); shown == said && found == said && asked != 1 {
						t.Errorf("no news asked for %d more readings", asked-1)
					}
					if got, want := look(), rows[said][0]; got.Ready != want.Ready || !got.HeardAt.Equal(want.HeardAt) {
						t.Errorf("the view shows ready %t, heard at %s", got.Ready, got.HeardAt)
					}
				})
			}
		}
	}
}
