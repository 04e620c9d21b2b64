package scheduler

import (
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// cycle is the working state of one decision. It precomputes the request so that evaluating a page takes
// only a few loads. Its buffers are reused between decisions.
type cycle struct {
	s          *Scheduler
	prof       *profile
	view       *View
	ledger     *Ledger
	req        *Request
	seed       uint64
	now        int64
	requested  [dims]int64
	degraded   bool
	evicting   bool // the disk space of paused sandboxes counts as free
	sparesGPUs bool // see runWithoutGPUHosts

	// The current page: its index, hosts and reservations.
	k int
	p *page
	h *pageTotals

	cutoff   [4]int64 // the oldest fresh timestamp of each kind
	allFresh bool     // no timestamp in the view is older than its cutoff

	// Sets of lanes. A set has length 0 if it is unused.
	scope, excluded, blocked           bitset
	pinned                             bitset // valid only if the request has a Pin
	direct                             [1]host.ID
	selected                           bitset // hosts that match an affinity term
	scarce                             bitset // hosts with a scarce label that the request does not select
	preferred                          []bitset
	spreads                            []spreadCounts
	withArtifact, instanceType, driver *set
	withGPUs                           *set
	pressure                           []int32 // creates of this template, by lane

	running     []int // indexes of the filters that run
	ranking     []int // indexes of the scores that run
	base        float64
	listAll     bool // collect all feasible hosts in list
	total       [lanes]float64
	result      pageResult
	sum         tally
	explanation *Decision // nil unless the request sets Explain
	list        []ranked
	shortlist   []ranked
	term        bitset
	labeled     bitset
	scratch     bitset
}

// bitset is a set of lanes, with one word per page.
type bitset []uint64

func (w bitset) at(k int) uint64 {
	if k < len(w) {
		return w[k]
	}
	return 0
}

// fill returns w with n words of x.
func (w bitset) fill(n int, x uint64) bitset {
	w = slices.Grow(w[:0], n)[:n]
	for i := range w {
		w[i] = x
	}
	return w
}

// begin prepares c for r.
func (c *cycle) begin(s *Scheduler, v *View, l *Ledger, r *Request, now time.Time) error {
	c.s = s
	c.view = v
	c.ledger = l
	c.req = r
	c.now = now.UnixNano()
	c.seed = mix(r.Seed + 0x9e3779b97f4a7c15)
	c.prof = s.profileOf(r)
	c.evicting = false
	for d, n := range amounts(r.Resources) {
		c.requested[d] = min(n, maxAmount+1) // The limit is more than any host has.
	}
	c.withArtifact, _ = v.tags.get(tag{kind: tagArtifact, value: string(r.Artifact)})
	c.instanceType, _ = v.tags.get(tag{kind: tagType, value: r.InstanceType})
	c.withGPUs, _ = v.tags.get(tag{kind: tagGPUs})
	c.driver = nil
	switch {
	case r.Downloads:
		c.driver, _ = v.tags.get(tag{kind: tagDownloads, value: r.Driver})
	case r.ReadOnly:
		c.driver, _ = v.tags.get(tag{kind: tagReaders, value: r.Driver})
	case r.Volumes:
		c.driver, _ = v.tags.get(tag{kind: tagVolumes, value: r.Driver})
	case r.Pause:
		c.driver, _ = v.tags.get(tag{kind: tagPause, value: r.Driver})
	case r.Driver != "":
		c.driver, _ = v.tags.get(tag{kind: tagDriver, value: r.Driver})
	}
	c.direct[0] = r.Direct
	if r.Direct != "" {
		c.scope = c.lanesOf(c.scope, c.direct[:], false)
	} else {
		c.scope = c.lanesOf(c.scope, r.Scope, true)
	}
	if r.Pin != "" {
		c.pinned = c.lanesOf(c.pinned, []host.ID{r.Pin}, false)
	}
	c.excluded = c.lanesOf(c.excluded, r.Exclude, false)
	c.blocked = r.Breakers.blocked(v, now)
	c.setCutoffs()
	if r.Affinity == nil {
		c.selected = c.selected[:0]
		c.preferred = c.preferred[:0]
		c.spreads = c.spreads[:0]
		c.prepareScarce(nil)
	} else if err := c.prepareAffinity(r.Affinity); err != nil {
		return err
	}
	if r.Template != "" && slices.Contains(c.prof.names, "template_local_pressure") {
		c.countCreates(r)
	}
	return nil
}

// end drops references so that they can be garbage collected.
func (c *cycle) end() {
	c.view = nil
	c.ledger = nil
	c.req = nil
	c.p = nil
	c.h = nil
	c.withArtifact = nil
	c.instanceType = nil
	c.driver = nil
	c.withGPUs = nil
	c.blocked = nil
	c.explanation = nil
}

func (s *Scheduler) profileOf(r *Request) *profile {
	for _, p := range s.profiles {
		if p.matches(r) {
			return p
		}
	}
	return s.profiles[len(s.profiles)-1]
}

func (p *profile) matches(r *Request) bool {
	if p.instanceType != nil && !p.instanceType.MatchString(r.InstanceType) {
		return false
	}
	for key, value := range p.labels {
		if r.Labels[key] != value {
			return false
		}
	}
	return true
}

func (c *cycle) setPage(k int) { c.k, c.p, c.h = k, c.view.pages[k], c.ledger.page(k) }

// selectFilters lists the filters to run, skipping the relaxed ones.
func (c *cycle) selectFilters(relaxed []string) {
	c.running = c.running[:0]
	for f := range c.prof.filters {
		if c.runs(&c.prof.filters[f], relaxed) {
			c.running = append(c.running, f)
		}
	}
}

func (c *cycle) runs(f *filter, relaxed []string) bool {
	if c.req.Direct != "" {
		return f.direct && (!c.req.Force || f.name == "scope" || f.name == filterGPUHost)
	}
	return len(relaxed) == 0 || !slices.Contains(relaxed, f.name)
}

// selectScores lists the scores that apply to the request. The others add a constant to c.base.
func (c *cycle) selectScores() {
	c.ranking = c.ranking[:0]
	c.base = 0
	for n, skip := range c.prof.inapplicable {
		if skip != nil && skip(c) {
			c.base += float64(100 * c.prof.weights[n])
		} else {
			c.ranking = append(c.ranking, n)
		}
	}
}

// lanesOf returns the lanes of ids, reusing w. If zones is set, an ID that is not a host names a zone.
func (c *cycle) lanesOf(w bitset, ids []host.ID, zones bool) bitset {
	if len(ids) == 0 {
		return w[:0]
	}
	w = w.fill(len(c.view.pages), 0)
	for _, id := range ids {
		if n, ok := c.view.roster.index.get(id); ok {
			w[n/lanes] |= 1 << (n % lanes)
		} else if zones {
			c.addTagged(w, tag{tagLabel, LabelZone, string(id)})
		}
	}
	return w
}

// countCreates counts the in-flight creates of r's template, by lane.
func (c *cycle) countCreates(r *Request) {
	n := len(c.view.pages) * lanes
	c.pressure = slices.Grow(c.pressure[:0], n)[:n]
	clear(c.pressure)
	for k, count := range c.ledger.pressure {
		if k.template == r.Template {
			if at, ok := c.view.roster.index.get(k.host); ok {
				c.pressure[at] = int32(count)
			}
		}
	}
}

// prepareAffinity computes the lane sets for a.
func (c *cycle) prepareAffinity(a *Affinity) error {
	if !a.checked {
		var err error
		if a, err = a.Checked(); err != nil {
			return err
		}
	}
	c.prepareScarce(a.Terms)
	c.selected = c.selected[:0]
	if len(a.Terms) > 0 {
		c.selected = c.selected.fill(len(c.view.pages), 0)
		for _, t := range a.Terms {
			c.term = c.matchTerm(t, c.term)
			for k, w := range c.term {
				c.selected[k] |= w
			}
		}
	}
	for len(c.preferred) < len(a.Preferred) {
		c.preferred = append(c.preferred, nil)
	}
	c.preferred = c.preferred[:len(a.Preferred)]
	for i, p := range a.Preferred {
		c.preferred[i] = c.matchTerm(p.Term, c.preferred[i])
	}
	return c.prepareSpreads(a)
}

// matchTerm returns the lanes that match t, reusing w.
func (c *cycle) matchTerm(t Term, w bitset) bitset {
	w = w.fill(len(c.view.pages), ^uint64(0))
	for i := range t {
		c.scratch = c.matchRequirement(&t[i], c.scratch)
		for k, word := range c.scratch {
			w[k] &= word
		}
	}
	return w
}

func (c *cycle) matchRequirement(r *Requirement, w bitset) bitset {
	w = w.fill(len(c.view.pages), 0)
	switch r.Operator {
	case In, NotIn:
		for _, value := range r.Values {
			c.addTagged(w, tag{tagLabel, r.Key, value})
		}
	case Exists, DoesNotExist:
		c.addTagged(w, tag{kind: tagKey, key: r.Key})
	case Gt, Lt:
		dim := dimMem
		if r.Key == LabelCores {
			dim = dimCPU
		}
		for k, p := range c.view.pages {
			for i, amount := range p.allocatable[dim] {
				if r.Operator == Gt && amount >= r.amount || r.Operator == Lt && amount <= r.amount {
					w[k] |= 1 << i
				}
			}
		}
	}
	if r.Operator == NotIn || r.Operator == DoesNotExist {
		for k := range w {
			w[k] = ^w[k]
		}
	}
	return w
}

func (c *cycle) addTagged(w bitset, t tag) {
	if s, ok := c.view.tags.get(t); ok {
		for k, word := range s.words {
			w[k] |= word
		}
	}
}

// matches reports whether a label value reserves its host.
func (s *ScarceLabel) matches(value string) bool {
	if len(s.Values) > 0 {
		return slices.Contains(s.Values, value)
	}
	return value != "false" && value != "0"
}

// requiredBy reports whether t requires the scarce label.
func (s *ScarceLabel) requiredBy(t Term) bool {
	return slices.ContainsFunc(t, func(r Requirement) bool {
		return r.Key == s.Key && (r.Operator == Exists || r.Operator == In && slices.ContainsFunc(r.Values, s.matches))
	})
}

// prepareScarce finds the hosts with a scarce label that none of their matching terms requires.
func (c *cycle) prepareScarce(terms []Term) {
	c.scarce = c.scarce[:0]
	for i := range c.s.scarce {
		label := &c.s.scarce[i]
		has, ok := c.view.tags.get(tag{kind: tagKey, key: label.Key})
		if !ok || label.Key == scarceGPULabel && c.req.Resources.GPUs > 0 {
			continue
		}
		n := len(c.view.pages)
		c.labeled = c.labeled.fill(n, 0)
		if len(label.Values) > 0 {
			for _, value := range label.Values {
				c.addTagged(c.labeled, tag{tagLabel, label.Key, value})
			}
		} else {
			no, _ := c.view.tags.get(tag{tagLabel, label.Key, "false"})
			zero, _ := c.view.tags.get(tag{tagLabel, label.Key, "0"})
			for k, word := range has.words {
				c.labeled[k] = word &^ no.word(k) &^ zero.word(k)
			}
		}
		for _, t := range terms {
			if label.requiredBy(t) {
				c.term = c.matchTerm(t, c.term)
				for k, w := range c.term {
					c.labeled[k] &^= w
				}
			}
		}
		if len(c.scarce) == 0 {
			c.scarce = c.scarce.fill(n, 0)
		}
		for k, w := range c.labeled {
			c.scarce[k] |= w
		}
	}
}

// spreadCounts contains the peers per domain of one Spread.
type spreadCounts struct {
	key     *set
	domains []*set
	count   []int
	least   int
	largest int
	maxSkew int
	hard    bool
}

// prepareSpreads counts the peers in each domain. The minimum considers only domains with a host that
// passes the prefilters.
func (c *cycle) prepareSpreads(a *Affinity) error {
	c.spreads = c.spreads[:0]
	if len(a.Spread) == 0 {
		return nil
	}
	c.scratch = c.scratch.fill(len(c.view.pages), 0)
	for k := range c.view.pages {
		c.setPage(k)
		m := c.p.live
		for f := range c.prof.filters[:c.prof.numPrefilters] {
			m = c.prof.filters[f].pass(c, m) // c.spreads is still empty, so topology_spread passes every host.
		}
		c.scratch[k] = m
	}
	for _, sp := range a.Spread {
		d, _ := c.view.domains.get(sp.Key)
		if d != nil && d.overflow {
			return fault.New(fault.InvalidInput, "place sandbox %s: label %.80q has more than %d values: spread over a different label",
				c.req.Sandbox, sp.Key, maxDomains)
		}
		counts := spreadCounts{maxSkew: sp.MaxSkew, hard: sp.Hard, least: -1}
		counts.key, _ = c.view.tags.get(tag{kind: tagKey, key: sp.Key})
		if d != nil {
			for _, value := range d.values {
				s, _ := c.view.tags.get(tag{tagLabel, sp.Key, value})
				counts.domains = append(counts.domains, s)
				counts.count = append(counts.count, 0)
			}
		}
		for id, n := range sp.Peers {
			if at, ok := c.view.roster.index.get(id); ok {
				for i, s := range counts.domains {
					if s.word(int(at/lanes))>>(at%lanes)&1 == 1 {
						counts.count[i] += n
					}
				}
			}
		}
		for i, s := range counts.domains {
			for k, m := range c.scratch {
				if s.word(k)&m != 0 {
					if counts.least < 0 || counts.count[i] < counts.least {
						counts.least = counts.count[i]
					}
					break
				}
			}
			counts.largest = max(counts.largest, counts.count[i])
		}
		counts.least = max(0, counts.least)
		c.spreads = append(c.spreads, counts)
	}
	return nil
}

// setCutoffs computes the staleness cutoff for each kind of timestamp. If most of the fleet went stale
// together, it enters degraded mode and moves the cutoff back to include those hosts.
func (c *cycle) setCutoffs() {
	l := &c.s.limits
	c.degraded = false
	c.allFresh = true
	for i, limit := range [4]time.Duration{c.s.stale, l.MetricStale, l.LocalStale, l.MetadataStale} {
		if limit == 0 {
			c.cutoff[i] = math.MinInt64
			continue
		}
		c.cutoff[i] = c.now - int64(limit)
		if c.view.oldest[i] < c.cutoff[i] {
			c.cutoff[i] = c.staleCutoff(i, int64(limit))
			c.allFresh = false
		}
	}
}

func (c *cycle) staleCutoff(kind int, limit int64) int64 {
	cutoff, l := c.now-limit, &c.s.limits
	stale, newest := 0, int64(0)
	for _, p := range c.view.pages {
		if p.oldest[kind] < cutoff {
			col := p.times(kind)
			for m := p.live & p.ready; m != 0; m &= m - 1 {
				if at := col[bits.TrailingZeros64(m)]; at < cutoff {
					stale++
					if stale == 1 || at > newest {
						newest = at
					}
				}
			}
		}
	}
	if stale < max(1, l.ObserverHosts) || l.ObserverShare == 0 || c.now-newest > max(limit, int64(l.ObserverTime)) {
		return cutoff
	}
	// Hosts that went stale within one limit of the latest belong to the same outage. Older ones are
	// considered dead and are not counted.
	at, lost, fresh := newest-limit, 0, 0
	for _, p := range c.view.pages {
		col := p.times(kind)
		for m := p.live & p.ready; m != 0; m &= m - 1 {
			switch t := col[bits.TrailingZeros64(m)]; {
			case t >= cutoff:
				fresh++
			case t >= at:
				lost++
			}
		}
	}
	if lost < l.ObserverHosts || float64(lost) <= l.ObserverShare*float64(lost+fresh) {
		return cutoff
	}
	c.degraded = true
	return at
}

func (p *page) times(kind int) *[lanes]int64 {
	return [4]*[lanes]int64{&p.heartbeat, &p.metric, &p.local, &p.meta}[kind]
}
