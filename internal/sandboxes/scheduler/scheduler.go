// Package scheduler chooses a host for a sandbox and explains the choice.
//
// A decision runs a pipeline of plugins compiled from configuration: prefilters drop ineligible hosts,
// filters drop those that cannot take the request, scores rank the remaining (feasible) hosts, and a
// strategy picks one. The inputs are an immutable View of the fleet and a Ledger of reservations. The same
// View, Ledger and Request give the same Decision on every machine.
//
// Plugins work on pages of 64 hosts, each in its own lane: a filter narrows a bit mask, and a score adds to
// a column. This makes it cheap to evaluate every host of a large fleet for every decision.
//
// This package must not call a host, read a clock or a database, start a goroutine, or log. Callers pass in
// the time.
package scheduler

import (
	"cmp"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Request describes the sandbox to place.
type Request struct {
	Sandbox      sandbox.ID
	Template     template.ID
	Artifact     template.ArtifactID // empty: locality does not apply
	ImageBytes   int64               // of the artifact; 0: unknown
	OnDemand     bool                // a host with a template cache may fetch the artifact
	FetchScope   []string            // IDs or addresses of the hosts that may; empty: all
	InstanceType string              // empty: any
	Driver       string              // the runtime that the host must offer; empty: any
	Labels       map[string]string   // select the profile
	Resources    host.Resources
	GPUTypes     []string `json:",omitempty"` // the acceptable types of Resources.GPUs; empty: any
	Affinity     *Affinity
	Scope        []host.ID // hosts, or zones by name; empty: the whole fleet
	EgressProxy  bool      // the host must have the egress proxy
	Volumes      bool      // the driver must be able to mount volumes on the host
	ReadOnly     bool      // The driver must support read-only volumes on the host. It implies Volumes.
	Downloads    bool      // The host must record and replay downloads for the driver. It implies ReadOnly.
	Pause        bool      // the driver must be able to save and restore sandboxes on the host; Volumes implies it
	IdlePause    bool      // the host must be able to pause idle sandboxes of the driver
	Pin          host.ID   // the host that has the volumes' data; unlike Direct, all filters apply
	Exclude      []host.ID // hosts where this request already failed
	Breakers     *Breakers // may be nil
	// Wake lets a resume use the disk space that creates leave free; see the package room.
	Wake bool `json:",omitempty"`
	// SavedOnHost is the size of the saved state that a resume already has on its Direct host. It is not obtainable.
	SavedOnHost int64 `json:",omitempty"`
	// WakeBytes is the disk space that a sandbox which stays paused will need to resume. It must be free, but the
	// paused sandboxes of a host share it, so it is not reserved.
	WakeBytes int64 `json:",omitempty"`
	// Replaces is a reservation that has kept room for this request. The decision releases it first.
	Replaces sandbox.ID `json:"-"`
	// Unfit returns why a host cannot restore the saved state that the sandbox starts from, or "". It may be nil.
	Unfit func(*host.Record) string `json:"-"`
	// Shares has the part of the artifact, from 0 to 1, that hosts have in other artifacts. It may be nil.
	Shares map[host.ID]float64 `json:",omitempty"`
	// External contains optional external scores, 0..100, for the hosts that Best returned.
	External map[host.ID]float64
	// Direct targets one host, for debugging. Only essential filters such as health and capacity apply, and
	// Force skips even those.
	Direct  host.ID
	Force   bool
	Seed    uint64 // breaks ties deterministically
	Explain bool   // fill the Decision's explanation fields
	// Breakdown fills only the Decision's Parts and RunnerUpParts, whose cost does not grow with the fleet.
	Breakdown bool

	listAll bool // collect all feasible hosts
}

// Decision is the chosen host and the reasons for the choice.
type Decision struct {
	Host       host.ID
	Score      float64 // 0..100, before any bonus or penalty
	RunnerUp   host.ID // empty if only one host was feasible
	NextScore  float64 // of the runner-up
	Considered int     // hosts evaluated
	Feasible   int     // hosts that passed every filter
	DropCounts []Count // how many each plugin dropped, in pipeline order
	Profile    string
	Relaxed    []string // filters that were disabled to find a host
	// Degraded is set if so many hosts went stale together that their last known state was used. See
	// Limits.
	Degraded bool
	Evicts   bool     // The host has room only after it has evicted paused sandboxes.
	Nearest  *Nearest // the closest fit, if no host had capacity

	// Set only with Request.Explain.
	Dropped       []Drop
	Scores        []Scored
	Parts         []Part // of the host's score
	RunnerUpParts []Part
}

// Count is the number of hosts that one plugin dropped.
type Count struct {
	Plugin string
	Hosts  int
}

// Choose decides and reserves atomically, so that two decisions never use the same capacity. It returns the
// same errors as Decide.
func (s *Scheduler) Choose(v *View, l *Ledger, r Request, now time.Time) (Decision, error) {
	var d Decision
	err := s.ChooseInto(&d, v, l, &r, now)
	return d, err
}

// ChooseInto is like Choose, but reuses the memory of d.
func (s *Scheduler) ChooseInto(d *Decision, v *View, l *Ledger, r *Request, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := s.decide(d, v, l, r, now)
	if err == nil {
		s.reserve(d, l, r, now)
	}
	return err
}

// ChooseAll places the requests in order, as one atomic step. If all is set, the first failure releases the
// earlier reservations and becomes the error of every request.
func (s *Scheduler) ChooseAll(v *View, l *Ledger, requests []Request, all bool, now time.Time) ([]Decision, []error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	decisions, errs := make([]Decision, len(requests)), make([]error, len(requests))
	for i := range requests {
		r := &requests[i]
		errs[i] = s.decide(&decisions[i], v, l, r, now)
		if errs[i] == nil {
			s.reserve(&decisions[i], l, r, now)
		} else if all {
			for k := range requests[:i] {
				l.release(requests[k].Sandbox)
			}
			for k := range errs {
				errs[k] = errs[i]
				if k != i {
					decisions[k] = Decision{}
				}
			}
			break
		}
	}
	return decisions, errs
}

func (s *Scheduler) reserve(d *Decision, l *Ledger, r *Request, now time.Time) {
	l.reserve(Reservation{Sandbox: r.Sandbox, Host: d.Host, Template: r.Template, Resources: r.Resources, At: now})
	r.Breakers.startProbe(d.Host, r.Sandbox, now)
}

// Decide returns the host for r without reserving it. The error is fault.NoHost if no host is eligible,
// fault.NoCapacity if the eligible hosts are full, or fault.DriverMissing if no host offers r's driver. Its
// message counts the dropped hosts by plugin and gives the nearest host's shortfall.
func (s *Scheduler) Decide(v *View, l *Ledger, r Request, now time.Time) (Decision, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var d Decision
	err := s.decide(&d, v, l, &r, now)
	return d, err
}

// Best returns the n best feasible hosts, best first, for external scoring. It returns the same errors as
// Decide.
func (s *Scheduler) Best(v *View, l *Ledger, r Request, n int, now time.Time) ([]Scored, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var d Decision
	r.listAll = true
	r.Explain = false
	if err := s.decide(&d, v, l, &r, now); err != nil {
		return nil, err
	}
	c := &l.cycle
	best := slices.Clone(c.list)
	slices.SortFunc(best, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.score, a.score),
			cmp.Compare(mix(v.pages[b.lane/lanes].hash[b.lane%lanes]^c.seed), mix(v.pages[a.lane/lanes].hash[a.lane%lanes]^c.seed)))
	})
	out := make([]Scored, min(n, len(best)))
	for i := range out {
		out[i] = Scored{v.at(best[i].lane).ID, best[i].score}
	}
	return out, nil
}

func (s *Scheduler) decide(d *Decision, v *View, l *Ledger, r *Request, now time.Time) error {
	if size := amounts(r.Resources); slices.Min(size[:]) < 0 {
		return fault.New(fault.InvalidInput, "place sandbox %s: resources must not be negative", r.Sandbox)
	}
	l.bind(v)
	if r.Replaces != "" {
		l.release(r.Replaces)
	}
	c := &l.cycle
	if err := c.begin(s, v, l, r, now); err != nil {
		return err
	}
	defer c.end()
	if c.runWithoutGPUHosts(d) || c.runRelaxing(d) {
		return nil
	}
	// An eviction costs an upload and a slower wake-up, so paused sandboxes count only if no host has room without.
	if slices.ContainsFunc(d.DropCounts, func(n Count) bool { return n.Plugin == "disk" }) {
		c.evicting = true
		if c.runRelaxing(d) {
			d.Evicts = true
			return nil
		}
	}
	d.Relaxed = nil
	return c.placementError(d)
}

// runRelaxing runs the pipeline with ever fewer soft filters, and reports whether that has found a host.
func (c *cycle) runRelaxing(d *Decision) bool {
	for skip := range len(c.prof.relax) + 1 {
		if c.runWithout(d, c.prof.relax[:skip]) {
			return true
		}
	}
	return false
}

// runWithout replaces d by the result of one pass without the relaxed filters, and reports whether that has found a host.
func (c *cycle) runWithout(d *Decision, relaxed []string) bool {
	*d = Decision{Considered: c.view.Len(), Profile: c.prof.name, Degraded: c.degraded, DropCounts: d.DropCounts[:0], Relaxed: relaxed}
	c.run(d, relaxed)
	return d.Feasible > 0
}

// ranked is the lane and score of a feasible host.
type ranked struct {
	lane  int32
	score float64
}

// run is one pass of the pipeline without the filters named in relaxed.
func (c *cycle) run(d *Decision, relaxed []string) {
	c.selectFilters(relaxed)
	c.selectScores()
	best, second := ranked{lane: -1}, ranked{lane: -1}
	c.list = c.list[:0]
	c.listAll = c.prof.needsList || c.req.Explain || c.req.listAll
	c.explanation = nil
	if c.req.Explain {
		c.explanation = d
	}
	m, sum := c.cache(len(relaxed)), &c.sum
	*sum = tally{}
	if m != nil {
		sum = &m.sum
	}
	for k := range c.view.pages {
		e := &c.result
		if m != nil {
			e = c.cachedResult(m, k)
		} else {
			c.evaluate(e, k)
			sum.add(e, len(c.prof.filters), 1)
		}
		if e.bestLanes != 0 {
			best, second = c.mergeBest(e, k, best, second)
		}
	}
	d.Feasible = sum.feasible
	for f := range c.prof.filters {
		if n := sum.dropped[f]; n > 0 {
			d.DropCounts = append(d.DropCounts, Count{c.prof.filters[f].name, n})
		}
	}
	if d.Feasible == 0 {
		return
	}
	if len(c.list) > 0 {
		best, second = c.choose(d)
	}
	d.Host = c.view.at(best.lane).ID
	d.Score = best.score
	if second.lane >= 0 {
		d.RunnerUp = c.view.at(second.lane).ID
		d.NextScore = second.score
	}
	if c.req.Explain || c.req.Breakdown {
		d.Parts = c.parts(best.lane)
		if second.lane >= 0 {
			d.RunnerUpParts = c.parts(second.lane)
		}
	}
}

// topTwo returns the two best of its arguments.
func (c *cycle) topTwo(best, second, r ranked) (ranked, ranked) {
	switch {
	case best.lane < 0:
		return r, second
	case c.better(r, best):
		return r, best
	case second.lane < 0 || c.better(r, second):
		return best, r
	}
	return best, second
}

// better reports whether a outranks b. Ties are broken by a seeded hash, which spreads them over the fleet
// reproducibly.
func (c *cycle) better(a, b ranked) bool {
	if a.score != b.score {
		return a.score > b.score
	}
	if x, y := c.tieBreaker(a.lane), c.tieBreaker(b.lane); x != y {
		return x > y
	}
	return a.lane < b.lane
}

// tieBreaker returns the seeded hash of the host in lane n.
func (c *cycle) tieBreaker(n int32) uint64 { return mix(c.hostHash(n) ^ c.seed) }

// hostHash returns the hash of the ID of the host in lane n.
func (c *cycle) hostHash(n int32) uint64 { return c.view.pages[n/lanes].hash[n%lanes] }
