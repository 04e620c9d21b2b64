package scheduler

import (
	"cmp"
	"slices"
	"sort"
)

// strategy selects one of the feasible hosts. choose returns an index in list, which contains either the
// profile's top N hosts, best first, or all hosts, unranked. If choose is nil, the best host wins.
type strategy struct {
	choose func(c *cycle, list []ranked) int
}

var strategies = map[string]strategy{
	"highest":   {},
	"random":    {choose: func(c *cycle, list []ranked) int { return int(c.random(0) % uint64(len(list))) }},
	"weighted":  {choose: weighted},
	"best_of_k": {choose: bestOf},
	"spread":    {choose: fewest},
	// Aliases for other systems' weighted strategies, which have the same long-run distribution.
	"sw": {choose: weighted}, "rw": {choose: weighted}, "rrw": {choose: weighted},
}

// random returns the nth random number of this decision.
func (c *cycle) random(n uint64) uint64 { return mix(c.seed + (n+1)*0x9e3779b97f4a7c15) }

// weighted picks a host with a probability proportional to its score.
func weighted(c *cycle, list []ranked) int {
	var sum uint64
	for _, r := range list {
		sum += pickWeight(r)
	}
	at := c.random(0) % sum // Sum is far below 2^64, so the modulo bias is negligible.
	for i, r := range list {
		n := pickWeight(r)
		if at < n {
			return i
		}
		at -= n
	}
	return len(list) - 1
}

// pickWeight is never 0, so a host that scores 0 can still be picked.
func pickWeight(r ranked) uint64 { return uint64(max(0, r.score)*1e6) + 1 }

// bestOf picks the best host of a random sample.
func bestOf(c *cycle, list []ranked) int {
	best := int(c.random(0) % uint64(len(list)))
	for n := 1; n < c.prof.bestOf; n++ {
		if i := int(c.random(uint64(n)) % uint64(len(list))); c.better(list[i], list[best]) {
			best = i
		}
	}
	return best
}

// fewest picks the host with the fewest sandboxes.
func fewest(c *cycle, list []ranked) int {
	best := 0
	for i := 1; i < len(list); i++ {
		a, b := c.sandboxCount(list[i].lane), c.sandboxCount(list[best].lane)
		if a < b || a == b && c.better(list[i], list[best]) {
			best = i
		}
	}
	return best
}

func (c *cycle) sandboxCount(n int32) int64 {
	return c.view.pages[n/lanes].sandboxes[n%lanes] + c.ledger.page(int(n / lanes)).open[n%lanes]
}

// choose applies the strategy to the feasible hosts, and returns its choice and the best of the rest.
func (c *cycle) choose(d *Decision) (best, second ranked) {
	unadjusted := slices.Clone(c.list)
	// Lanes depend on the order in which hosts joined. Sort by hash so that the same hosts and seed give
	// the same choice in any view.
	slices.SortFunc(c.list, func(a, b ranked) int { return cmp.Compare(c.hostHash(a.lane), c.hostHash(b.lane)) })
	if c.prof.bonus > 0 || c.prof.penalty > 0 {
		c.adjustScores()
	}
	if c.req.Explain {
		c.explainScores(d)
	}
	if c.prof.pick.choose == nil || c.prof.topN > 0 {
		c.top(max(1, c.prof.topN))
	} else {
		c.shortlist = append(c.shortlist[:0], c.list...)
	}
	best = c.shortlist[0]
	second = ranked{lane: -1}
	if c.prof.pick.choose != nil {
		best = c.shortlist[c.prof.pick.choose(c, c.shortlist)]
	}
	for _, r := range c.list {
		if r.lane != best.lane && (second.lane < 0 || c.better(r, second)) {
			second = r
		}
	}
	// Bonuses and penalties affect the choice, but not the reported score.
	at, _ := slices.BinarySearchFunc(unadjusted, best.lane, func(r ranked, n int32) int { return int(r.lane - n) })
	best.score = unadjusted[at].score
	return best, second
}

// top stores the n best hosts of c.list in c.shortlist, best first.
func (c *cycle) top(n int) {
	c.shortlist = c.shortlist[:0]
	for _, r := range c.list {
		if len(c.shortlist) == n && !c.better(r, c.shortlist[n-1]) {
			continue
		}
		at := sort.Search(len(c.shortlist), func(i int) bool { return c.better(r, c.shortlist[i]) })
		if len(c.shortlist) == n {
			c.shortlist = c.shortlist[:n-1]
		}
		c.shortlist = slices.Insert(c.shortlist, at, r)
	}
}

// adjustScores adds a fraction of the mean score to active hosts, and reduces the scores of negative hosts
// by a fraction.
func (c *cycle) adjustScores() {
	var sum float64
	for _, r := range c.list {
		sum += r.score
	}
	mean := sum / float64(len(c.list))
	for i, r := range c.list {
		id := string(c.view.at(r.lane).ID)
		if c.prof.active[id] {
			c.list[i].score += float64(mean * c.prof.bonus)
		}
		if c.prof.negative[id] {
			c.list[i].score -= float64(r.score * c.prof.penalty)
		}
	}
}
