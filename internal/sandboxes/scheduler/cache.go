package scheduler

import (
	"math/bits"

	"github.com/paddock-dev/paddock/internal/templates/template"
)

// shape is the cache key: the properties of a request that affect page results.
type shape struct {
	prof         *profile
	artifact     template.ArtifactID
	instanceType string
	driver       string
	pause        bool
	requested    [dims]int64
	relaxed      int
	onDemand     bool
	sparesGPUs   bool
}

// maxFilters limits the filters of a profile.
const maxFilters = 32

// pageResult is the outcome of one page for a shape: the hosts dropped per filter, and the best remaining
// ones. It is valid while the page, its reservations and its blocked hosts are unchanged.
type pageResult struct {
	page    uint64 // the page's serial; 0: invalid
	version uint64
	blocked uint64

	dropped              [maxFilters]uint8
	feasible             uint8
	best, next           float64 // the two largest scores
	bestLanes, nextLanes uint64  // the lanes that have them
}

// shapeCache contains the results of all pages for one shape. A decision or a host's report changes only one
// page, so most results are still valid for the next request of that shape.
type shapeCache struct {
	pages []pageResult
	sum   tally
}

// tally is the sum over pages.
type tally struct {
	dropped  [maxFilters]int
	feasible int
}

func (t *tally) add(e *pageResult, filters, sign int) {
	t.feasible += sign * int(e.feasible)
	for f := range filters {
		t.dropped[f] += sign * int(e.dropped[f])
	}
}

// maxShapes limits the cached shapes. The oldest is evicted first.
const maxShapes = 64

// maxSeenOnce limits the size of Ledger.seenOnce.
const maxSeenOnce = 512

// cacheableScores depend only on the page, its reservations and the shape.
var cacheableScores = []string{
	"least_allocated", "most_allocated", "template_locality", "create_pressure", "affinity_score",
	"topology_spread", "external_http_score", "binpack_score", "resource_fit_score", "create_concurrency_score",
}

// cache returns the cache for the request's shape, or nil if the request is not cacheable.
func (c *cycle) cache(relaxed int) *shapeCache {
	r := c.req
	if !c.prof.cacheable || c.degraded || r.Explain || r.listAll || r.Affinity != nil || r.External != nil || r.Shares != nil ||
		r.Direct != "" || r.Volumes || r.ReadOnly || r.Downloads || r.EgressProxy || r.Pin != "" || r.Unfit != nil || r.IdlePause ||
		!r.isCreate() || c.evicting || len(r.Scope) > 0 || len(r.FetchScope) > 0 || len(r.Exclude) > 0 || r.Resources.GPUs > 0 {
		return nil
	}
	l := c.ledger
	key := shape{c.prof, r.Artifact, r.InstanceType, r.Driver, r.Pause, c.requested, relaxed, r.OnDemand, c.sparesGPUs}
	m := l.cache[key]
	if m == nil {
		// Cache a shape only on its second use.
		if !l.seenOnce[key] {
			if len(l.seenOnce) == maxSeenOnce {
				clear(l.seenOnce)
			}
			l.seenOnce[key] = true
			return nil
		}
		delete(l.seenOnce, key)
		if len(l.shapes) < maxShapes {
			m = &shapeCache{}
			l.shapes = append(l.shapes, key)
		} else {
			old := l.shapes[l.oldest]
			m = l.cache[old]
			delete(l.cache, old)
			m.pages = m.pages[:0]
			l.shapes[l.oldest] = key
			l.oldest = (l.oldest + 1) % maxShapes
		}
		l.cache[key] = m
	}
	if n := len(c.view.pages); len(m.pages) != n {
		if cap(m.pages) < n {
			m.pages = make([]pageResult, n)
		}
		m.pages = m.pages[:n]
		clear(m.pages)
		m.sum = tally{}
	}
	return m
}

// fresh reports whether no host of a page is stale.
func (c *cycle) fresh(p *page) bool {
	if c.allFresh {
		return true
	}
	for kind, cutoff := range c.cutoff {
		if p.oldest[kind] < cutoff {
			return false
		}
	}
	return true
}

// cachedResult returns the result of page k, and recomputes it if it is invalid.
func (c *cycle) cachedResult(m *shapeCache, k int) *pageResult {
	e, p, blocked := &m.pages[k], c.view.pages[k], c.blocked.at(k)
	var version uint64
	if h := c.ledger.pages[k]; h != nil {
		version = h.version
	}
	fresh := c.fresh(p)
	if e.page == p.serial && e.version == version && e.blocked == blocked && fresh {
		return e
	}
	m.sum.add(e, len(c.prof.filters), -1)
	c.evaluate(e, k)
	m.sum.add(e, len(c.prof.filters), 1)
	e.page = p.serial
	if !fresh {
		e.page = 0
	}
	e.version = version
	e.blocked = blocked
	return e
}

// evaluate runs the plugins on page k and stores the result in e.
func (c *cycle) evaluate(e *pageResult, k int) {
	*e = pageResult{}
	c.setPage(k)
	m := c.p.live
	for _, f := range c.running {
		in := m
		if m = c.prof.filters[f].pass(c, m); m != in {
			e.dropped[f] = uint8(bits.OnesCount64(in &^ m))
			if c.explanation != nil {
				c.explain(c.explanation, f, in&^m)
			}
			if m == 0 {
				return
			}
		}
	}
	if m == 0 {
		return
	}
	e.feasible = uint8(bits.OnesCount64(m))
	total := &c.total
	for i := range total {
		total[i] = c.base
	}
	for _, n := range c.ranking {
		c.prof.scores[n](c, m, c.prof.weights[n], total)
	}
	if c.listAll {
		for rest := m; rest != 0; rest &= rest - 1 {
			i := bits.TrailingZeros64(rest)
			c.list = append(c.list, ranked{int32(k*lanes + i), total[i]})
		}
		return
	}
	best, next, bestLanes, nextLanes := -1.0, -1.0, uint64(0), uint64(0) // No score is below 0 by more than rounding.
	for rest := m; rest != 0; rest &= rest - 1 {
		i := bits.TrailingZeros64(rest) & (lanes - 1)
		x, bit := total[i], uint64(1)<<i
		switch {
		case x < next:
		case x > best:
			best, next, bestLanes, nextLanes = x, best, bit, bestLanes
		case x == best:
			bestLanes |= bit
		case x > next:
			next = x
			nextLanes = bit
		default:
			nextLanes |= bit
		}
	}
	e.best = best
	e.next = next
	e.bestLanes = bestLanes
	e.nextLanes = nextLanes
}

// mergeBest merges the top hosts of page k into the overall best and second best.
func (c *cycle) mergeBest(e *pageResult, k int, best, second ranked) (ranked, ranked) {
	if second.lane >= 0 && e.best < second.score {
		return best, second
	}
	for m := e.bestLanes; m != 0; m &= m - 1 {
		best, second = c.topTwo(best, second, ranked{int32(k*lanes + bits.TrailingZeros64(m)), e.best})
	}
	if e.bestLanes&(e.bestLanes-1) == 0 && !(second.lane >= 0 && e.next < second.score) {
		for m := e.nextLanes; m != 0; m &= m - 1 {
			best, second = c.topTwo(best, second, ranked{int32(k*lanes + bits.TrailingZeros64(m)), e.next})
		}
	}
	return best, second
}
