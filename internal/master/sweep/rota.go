package sweep

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// The work of a round of a Rota, in rows.
const (
	routineRows = 1000
	urgentRows  = 20_000

	hostRows    = 25   // the queries and calls of any pass
	unknownRows = 1000 // is assumed of a host before its first pass
)

// Rota paces the full passes over hosts, which find what a task that follows changes has missed. A round does
// a fixed amount of work, so each covers a small installation, and a large one takes many. Hosts that are new or urgent
// have a larger budget of their own. The zero value is ready, and safe for concurrent use.
type Rota struct {
	mu     sync.Mutex
	round  int
	credit int
	hosts  map[host.ID]*turn
}

type turn struct {
	round  int // of its last pass
	rows   int
	urgent bool
}

// Next starts a round, and returns the hosts whose pass is due. It forgets those that are not listed.
func (r *Rota) Next(hosts []host.Record) map[host.ID]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	turns := make(map[host.ID]*turn, len(hosts))
	for _, f := range hosts {
		turns[f.ID] = cmp.Or(r.hosts[f.ID], &turn{rows: unknownRows, urgent: true})
	}
	r.hosts, r.round, r.credit = turns, r.round+1, min(r.credit, 0)+routineRows
	due, urgent := map[host.ID]bool{}, urgentRows
	for _, id := range slices.SortedFunc(maps.Keys(turns), func(a, b host.ID) int { return cmp.Or(turns[a].round-turns[b].round, cmp.Compare(a, b)) }) {
		t, budget := turns[id], &r.credit
		if t.urgent {
			budget = &urgent
		}
		if *budget > 0 {
			due[id], *budget, t.round = true, *budget-t.rows-hostRows, r.round
		}
	}
	return due
}

// Done records a host's full pass, and how many rows it read.
func (r *Rota) Done(id host.ID, rows int) {
	r.update(id, func(t *turn) { t.rows, t.urgent = rows, false })
}

// Urge asks for a host's full pass as soon as possible.
func (r *Rota) Urge(id host.ID) { r.update(id, func(t *turn) { t.urgent = true }) }

func (r *Rota) update(id host.ID, change func(*turn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.hosts[id]; t != nil {
		change(t)
	}
}
