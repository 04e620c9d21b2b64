package sweep

import (
	"fmt"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

func TestRota(t *testing.T) {
	for _, c := range []struct{ hosts, rows, firstRounds, rounds int }{
		{hosts: 4, rows: 100, firstRounds: 1, rounds: 1},
		{hosts: 200, rows: 1100, firstRounds: 10, rounds: 225},
		{hosts: 1, rows: 50_000, firstRounds: 1, rounds: 51},
	} {
		var r Rota
		hosts := make([]host.Record, c.hosts)
		for i := range hosts {
			hosts[i].ID = host.ID(fmt.Sprint(i))
		}
		// cover returns the rounds until every host has had a pass.
		cover := func() (rounds int) {
			for seen := map[host.ID]bool{}; len(seen) < c.hosts && rounds < 1000; rounds++ {
				for id := range r.Next(hosts) {
					seen[id] = true
					r.Done(id, c.rows)
				}
			}
			return rounds
		}
		if got := cover(); got != c.firstRounds {
			t.Errorf("%+v: the first passes take %d rounds", c, got)
		}
		cover()
		if got := cover(); got > c.rounds || got < c.rounds-1 {
			t.Errorf("%+v: later passes take %d rounds", c, got)
		}
		if r.Urge("0"); !r.Next(hosts)["0"] {
			t.Errorf("%+v: an urgent host has to wait", c)
		}
	}
}
