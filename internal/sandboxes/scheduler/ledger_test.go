package scheduler_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/test/tier"
)

// fakeFleet holds the actual allocations and revision of each host, which decide admission.
type fakeFleet struct {
	mu    sync.Mutex
	hosts map[host.ID]*hostState
}

type hostState struct {
	record    host.Record
	sandboxes map[sandbox.ID]host.Resources
	allocated host.Resources
	revision  int64
}

func newFakeFleet(n int) *fakeFleet {
	w := &fakeFleet{hosts: map[host.ID]*hostState{}}
	for i := range n {
		f := newHost(fmt.Sprintf("h%02d", i))
		// A real host never reports revision 0, which would mean that its reports cannot be put in order.
		w.hosts[f.ID] = &hostState{record: f, sandboxes: map[sandbox.ID]host.Resources{}, revision: 1}
	}
	return w
}

// admit accepts or rejects a sandbox. It is idempotent.
func (w *fakeFleet) admit(id host.ID, s sandbox.ID, r host.Resources) (revision int64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[id]
	if _, has := h.sandboxes[s]; !has {
		if !h.allocated.Add(r).Fits(h.record.Allocatable) {
			return h.revision, false
		}
		h.sandboxes[s] = r
		h.allocated = h.allocated.Add(r)
		h.revision++
	}
	return h.revision, true
}

func (w *fakeFleet) remove(id host.ID, s sandbox.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[id]
	if r, has := h.sandboxes[s]; has {
		delete(h.sandboxes, s)
		h.allocated = h.allocated.Sub(r)
		h.revision++
	}
}

func (w *fakeFleet) report(id host.ID, at time.Time) host.Record {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[id]
	f := h.record
	f.Allocated, f.Sandboxes, f.HeartbeatAt, f.Usage.Revision = h.allocated, len(h.sandboxes), at, h.revision
	return f
}

// master is a simulated master and its undelivered messages.
type master struct {
	view    *scheduler.View
	ledger  *scheduler.Ledger
	reports []host.Record
	replies []reply
}

type reply struct {
	s        sandbox.ID
	revision int64
	ok       bool
}

func (w *fakeFleet) master(at time.Time) *master {
	m := &master{ledger: scheduler.NewLedger()}
	var all []host.Record
	for id := range w.hosts {
		all = append(all, w.report(id, at))
	}
	m.view = scheduler.NewView(all, at)
	return m
}

// In random histories, replies and reports are delayed, reordered or lost, masters restart and sandboxes
// terminate. Hosts must never be oversold. A single master that keeps its ledger never overestimates
// capacity, so no host rejects it. Once all messages are delivered, no reservation remains.
func TestLedgersOfSeveralMasters(t *testing.T) {
	s := newScheduler(t)
	placed, full, lost := 0, 0, 0
	for seed := range uint64(120) {
		rng := rand.New(rand.NewPCG(seed, tier.Seed(t)))
		w, at := newFakeFleet(1+rng.IntN(4)), now
		var hosts []host.ID
		for i := range len(w.hosts) {
			hosts = append(hosts, host.ID(fmt.Sprintf("h%02d", i)))
		}
		masters := []*master{w.master(at)}
		for range rng.IntN(3) {
			masters = append(masters, w.master(at))
		}
		alone := len(masters) == 1
		running := map[sandbox.ID]host.ID{}
		for n := range 300 {
			at = at.Add(time.Duration(rng.IntN(100)) * time.Millisecond)
			m := masters[rng.IntN(len(masters))]
			switch rng.IntN(8) {
			case 0, 1, 2: // place a sandbox
				r := newRequest()
				r.Sandbox, r.Seed = sandbox.ID(fmt.Sprint("i", n)), rng.Uint64()
				r.Resources = host.Resources{MilliCPU: 100 * rng.Int64N(30), MemBytes: gib / 4 * rng.Int64N(12), Slots: 1}
				d, err := s.Choose(m.view, m.ledger, r, now)
				if err != nil {
					break
				}
				placed++
				revision, ok := w.admit(d.Host, r.Sandbox, r.Resources)
				if ok {
					running[r.Sandbox] = d.Host
				} else if full++; alone {
					t.Fatalf("seed %d: the only master was refused by %s", seed, d.Host)
				}
				if rng.IntN(6) == 0 {
					lost++ // the outcome is unknown, so the reservation stays
					break
				}
				m.replies = append(m.replies, reply{r.Sandbox, revision, ok})
			case 3: // a reply arrives
				if len(m.replies) > 0 {
					i := rng.IntN(len(m.replies))
					got := m.replies[i]
					m.replies = append(m.replies[:i], m.replies[i+1:]...)
					if got.ok {
						m.ledger.ConfirmAt(got.s, at, got.revision)
					} else {
						m.ledger.Release(got.s)
					}
				}
			case 4: // send reports, which arrive later
				for _, m := range masters {
					if rng.IntN(5) > 0 {
						m.reports = append(m.reports, w.report(hosts[rng.IntN(len(hosts))], at))
					}
				}
			case 5, 6: // a report arrives
				if len(m.reports) > 0 {
					i := rng.IntN(len(m.reports))
					m.view = m.view.With(at, m.reports[i:i+1])
					m.reports = append(m.reports[:i], m.reports[i+1:]...)
					m.ledger.Observe(m.view)
				}
			case 7:
				if ids := slices.Sorted(maps.Keys(running)); len(ids) > 0 { // terminate one sandbox
					id := ids[rng.IntN(len(ids))]
					w.remove(running[id], id)
					delete(running, id)
				}
				if !alone && rng.IntN(20) == 0 {
					*m = *w.master(at) // restart with an empty ledger
				}
			}
			for id, h := range w.hosts {
				if !h.allocated.Fits(h.record.Allocatable) {
					t.Fatalf("seed %d: %s is oversold: %+v", seed, id, h.allocated)
				}
			}
			if msg := m.ledger.Check(); msg != "" {
				t.Fatalf("seed %d, step %d: inconsistent ledger: %s", seed, n, msg)
			}
		}
		for _, m := range masters {
			for _, got := range m.replies {
				if got.ok {
					m.ledger.ConfirmAt(got.s, at, got.revision)
				} else {
					m.ledger.Release(got.s)
				}
			}
			m.ledger.Expire(at) // reservations whose reply was lost
			for _, id := range hosts {
				m.view = m.view.With(at, []host.Record{w.report(id, at)})
				if f, _ := m.view.Host(id); f.Allocated != w.hosts[id].allocated {
					t.Fatalf("seed %d: %s has %+v in the view, want %+v", seed, id, f.Allocated, w.hosts[id].allocated)
				}
			}
			if m.ledger.Observe(m.view); m.ledger.Len() != 0 {
				t.Fatalf("seed %d: %d reservations remain after all messages", seed, m.ledger.Len())
			}
		}
	}
	if placed < 2000 || full == 0 || lost == 0 {
		t.Errorf("%d placed, %d refused by hosts, %d replies lost: insufficient coverage", placed, full, lost)
	}
}

// Concurrent masters fill the hosts exactly, and reject no request while capacity remains.
func TestConcurrentMastersNeverOversell(t *testing.T) {
	for _, masters := range []int{1, 2, 5} {
		w, s := newFakeFleet(6), newScheduler(t)
		var mu sync.Mutex
		accepted, rejected := 0, 0
		var all sync.WaitGroup
		for m := range masters {
			me := w.master(now)
			for n := range 100 / masters {
				all.Go(func() {
					r := newRequest()
					r.Sandbox, r.Seed = sandbox.ID(fmt.Sprint("i", m, "-", n)), uint64(m*1000+n)
					for range 7 { // one more than there are hosts
						d, err := s.Choose(me.view, me.ledger, r, now)
						if err != nil {
							mu.Lock()
							rejected++
							mu.Unlock()
							return
						}
						if _, ok := w.admit(d.Host, r.Sandbox, r.Resources); ok {
							mu.Lock()
							accepted++
							mu.Unlock()
							return
						}
						me.ledger.Release(r.Sandbox)
						r.Exclude = append(r.Exclude, d.Host)
					}
				})
			}
		}
		all.Wait()
		if accepted != 60 || rejected != 40 {
			t.Errorf("%d masters: %d accepted, %d refused, want 60 and 40", masters, accepted, rejected)
		}
	}
}
