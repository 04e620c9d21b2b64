package cubelet

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	// warmMem is the memory limit and reservation of a warm sandbox. It exceeds what an idle runtime
	// and guest need.
	warmMem = 128 << 20
	// demandHalfLife is the time after which a create counts half toward demand.
	demandHalfLife = time.Minute
	// demandRetention is how long a pool outlives its last create.
	demandRetention = time.Hour
	// burstRetention is how long a pool of standbys stays ready for another burst of the same size.
	burstRetention = 5 * time.Minute
	// maxShapes caps the number of shapes whose demand is tracked.
	maxShapes = 256
	// evictionCooldown delays refills after an eviction.
	evictionCooldown = 5 * time.Second
)

// shape contains the properties that are fixed once a sandbox has booted. A create can claim only a
// warm sandbox of the same shape.
type shape struct {
	template, artifact string
	driver             string
	writable           int64
	openFiles          uint64
	standby            bool  // see standby.go
	memBytes, cpus     int64 // 0 except for virtual machines
	hostGuest          bool
}

func (env *environment) shapeOf(e journal.Spec) shape {
	s := shape{
		template: e.TemplateID, artifact: e.ArtifactID, driver: e.Driver, writable: e.Writable,
		openFiles: e.OpenFiles, standby: e.Standby, hostGuest: e.HostGuest,
	}
	if env.capabilities(e.Driver).Machine {
		s.memBytes = e.Resources.MemBytes
		s.cpus = max(1, (e.Resources.MilliCPU+999)/1000)
	}
	return s
}

// reservation returns the capacity that a warm sandbox of this shape uses.
func (s shape) reservation() host.Resources {
	return host.Resources{MemBytes: cmp.Or(s.memBytes, warmMem), Slots: 1}
}

// warmEligible reports whether a warm sandbox could serve e. Warm sandboxes have default privileges
// and no host mounts, and not every driver supports them.
func (env *environment) warmEligible(e journal.Spec) bool {
	return e.Privileges == nil && len(e.HostMounts) == 0 && e.Downloads == nil && e.Resources.GPUs == 0 &&
		len(e.Volumes)+len(e.ReadOnlyVolumes) == 0 && env.capabilities(e.Driver).WarmPools
}

// demand tracks the create rate of one shape.
type demand struct {
	level float64 // exponentially decaying count of creates
	last  time.Time
	floor int // the operator's minimum

	// The clones of a fork all start at once, so a pool of standbys also covers its largest burst.
	burst   int
	burstAt time.Time
}

func (d demand) recentBurst(now time.Time) int {
	if now.Sub(d.burstAt) > burstRetention {
		return 0
	}
	return d.burst
}

// at returns the level decayed to now.
func (d demand) at(now time.Time) float64 {
	return d.level * math.Exp2(-float64(max(0, now.Sub(d.last)))/float64(demandHalfLife))
}

// record counts a create.
func (d demand) record(now time.Time) demand {
	d.level = d.at(now) + 1
	d.last = now
	return d
}

// target returns the desired pool size: half the recent creates, and at least the operator's
// minimum.
func (d demand) target(now time.Time, w config.Warm) int {
	if d.last.IsZero() || now.Sub(d.last) > demandRetention {
		return d.floor
	}
	// The offset rounds a nearly decayed level down to 0.
	n := int(math.Ceil(d.at(now)/2 - 0.01))
	return max(d.floor, min(max(n, w.MinPerTemplate), w.MaxPerTemplate))
}

// poolTargets divides the host's warm budget among the shapes. It satisfies the operator's minimums
// first, then the warm sandboxes and then the standbys, each round-robin in order of demand.
func poolTargets(all map[shape]demand, now time.Time, w config.Warm) map[shape]int {
	budget := host.Resources{MemBytes: int64(w.MemoryMiB) << 20, Slots: int64(w.MaxTotal)}
	type row struct {
		shape
		level float64
		last  time.Time
		want  int
	}
	var rows []row
	for s, d := range all {
		if n := max(d.target(now, w), d.recentBurst(now)); n > 0 {
			rows = append(rows, row{s, d.at(now), d.last, n})
		}
	}
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(b.level, a.level), b.last.Compare(a.last),
			cmp.Compare(a.template, b.template), cmp.Compare(a.artifact, b.artifact),
			cmp.Compare(a.writable, b.writable), cmp.Compare(a.openFiles, b.openFiles),
			cmp.Compare(a.driver, b.driver), cmp.Compare(a.memBytes, b.memBytes), cmp.Compare(a.cpus, b.cpus),
			cmp.Compare(strconv.FormatBool(a.hostGuest), strconv.FormatBool(b.hostGuest)))
	})
	given := map[shape]int{}
	distribute := func(limit func(row) int) {
		for before := int64(-1); budget.Slots != before; {
			before = budget.Slots
			for _, r := range rows {
				if given[r.shape] < limit(r) && r.reservation().Fits(budget) {
					given[r.shape]++
					budget = budget.Sub(r.reservation())
				}
			}
		}
	}
	distribute(func(r row) int { return all[r.shape].floor })
	distribute(func(r row) int {
		if r.standby {
			return 0
		}
		return r.want
	})
	distribute(func(r row) int { return r.want })
	return given
}

// warmPool holds the warm sandboxes and the demand for them. It shares the admission lock, so that
// a create claims or evicts a warm sandbox in the critical section that admits it.
type warmPool struct {
	env    *environment
	ledger *ledger // has the members, including those starting or being removed
	cfg    config.Warm

	terminateLocked func(w *Runner, reason string, cause error) *Runner

	demand    map[shape]demand
	wake      wake.Signal
	notBefore time.Time // earliest time for the next refill

	rejected map[string]string // the last logged reason why a configured template has no pool
}

// recordDemandLocked counts a create. For standbys, burst is the number of restores that run with it, itself included.
func (p *warmPool) recordDemandLocked(s shape, burst int) {
	if p.cfg.MaxPerTemplate == 0 {
		return
	}
	now := time.Now()
	d := p.demand[s].record(now)
	if burst > 0 && burst >= d.recentBurst(now) {
		d.burst = burst
		d.burstAt = now
	}
	p.demand[s] = d
	if len(p.demand) > maxShapes {
		least := s
		for other, d := range p.demand {
			if d.floor == 0 && d.at(now) < p.demand[least].at(now) {
				least = other
			}
		}
		delete(p.demand, least)
	}
}

// takeLocked removes the oldest idle warm sandbox of a shape from the pool and returns it,
// or returns nil.
func (p *warmPool) takeLocked(want shape) *Runner {
	var found *Runner
	for _, w := range p.ledger.pooled {
		if w.state == warmIdle && !w.removingLocked() && w.shape == want &&
			(found == nil || w.spec.CreatedAt.Before(found.spec.CreatedAt)) {
			found = w
		}
	}
	if found != nil {
		delete(p.ledger.pooled, found.id)
		found.cancelAlive()
	}
	return found
}

// idleReservation returns the capacity that a member of the pool uses. A warm sandbox uses none of its CPUs.
func (s *Runner) idleReservation() host.Resources {
	if s.spec.TemplateID == "" { // it takes a startup checkpoint
		return s.spec.Resources
	}
	return s.shape.reservation()
}

// usedLocked returns the resources of all warm sandboxes, including those starting or being
// removed.
func (p *warmPool) usedLocked() (used host.Resources) {
	for _, w := range p.ledger.pooled {
		used = used.Add(w.idleReservation())
	}
	return used
}

// countLocked returns the number of idle warm sandboxes by template.
func (p *warmPool) countLocked() map[string]int {
	var n map[string]int
	for _, w := range p.ledger.pooled {
		if w.state == warmIdle && !w.spec.Standby {
			if n == nil {
				n = map[string]int{}
			}
			n[w.spec.TemplateID]++
		}
	}
	return n
}
