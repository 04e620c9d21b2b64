package scheduler

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// filter is a plugin that drops hosts. pass returns the subset of mask m that passes on the current page.
// why explains the result for one host, and is called only for Request.Explain.
//
// capacity marks a shortage that time or more hosts can resolve. A soft filter may be relaxed. A direct
// filter also applies to Request.Direct.
type filter struct {
	name     string
	capacity bool
	soft     bool
	direct   bool
	pass     func(c *cycle, m uint64) uint64
	why      func(c *cycle, i int) string
	subcause *cause // may be nil
}

// cause is a filter's reason that a placement error counts under its own name.
type cause struct {
	name  string
	drops func(c *cycle, m uint64) uint64 // which of m the filter drops for this reason alone
}

// constant returns the same reason for every host.
func constant(text string) func(*cycle, int) string {
	return func(*cycle, int) string { return text }
}

var filters = map[string]filter{
	"excluded": {
		pass: func(c *cycle, m uint64) uint64 { return m &^ c.excluded.at(c.k) },
		why:  constant("an earlier attempt of this request failed there"),
	},
	"breaker": {
		pass: func(c *cycle, m uint64) uint64 { return m &^ c.blocked.at(c.k) },
		why:  constant("circuit breaker is open after recent failures"),
	},
	"health": {direct: true, pass: healthy, why: whyUnhealthy, subcause: &cause{"cordon", onlyCordoned}},
	"scope": {
		direct:   true,
		subcause: &cause{"saved_state", unfit},
		pass: func(c *cycle, m uint64) uint64 {
			m &^= unfit(c, m)
			if c.req.Pin != "" {
				m &= c.pinned.at(c.k)
			}
			if len(c.req.Scope) == 0 && c.req.Direct == "" {
				return m
			}
			return m & c.scope.at(c.k)
		},
		why: func(c *cycle, i int) string {
			if c.req.Pin != "" && c.req.Pin != c.p.hosts[i].ID {
				return "the sandbox's volumes are on host " + string(c.req.Pin)
			}
			if unfit(c, 1<<i) != 0 {
				return c.req.unfit(c.p.hosts[i])
			}
			return "not in the requested scope"
		},
	},
	"instance_type": {
		pass: func(c *cycle, m uint64) uint64 {
			if c.req.InstanceType == "" {
				return m
			}
			return m & c.instanceType.word(c.k)
		},
		why: func(c *cycle, i int) string {
			return fmt.Sprintf("serves %s, not %s", c.p.hosts[i].InstanceType, c.req.InstanceType)
		},
	},
	"driver": {
		direct: true,
		subcause: &cause{"no_egress_proxy", func(c *cycle, m uint64) uint64 {
			return filterLanes(m, func(i int) bool { return c.req.EgressProxy && !c.p.hosts[i].EgressProxy })
		}},
		pass: func(c *cycle, m uint64) uint64 {
			if c.req.EgressProxy {
				m = filterLanes(m, func(i int) bool { return c.p.hosts[i].EgressProxy })
			}
			if c.req.Driver == "" && c.req.volumeKind() == "" && !c.req.Pause {
				return m
			}
			return m & c.driver.word(c.k)
		},
		why: func(c *cycle, i int) string {
			if c.req.EgressProxy && !c.p.hosts[i].EgressProxy {
				return "has no egress proxy, which the network policy needs"
			}
			if kind := c.req.volumeKind(); kind != "" {
				return "cannot mount " + kind + " with " + driverName(c.req.Driver)
			}
			if c.p.hosts[i].Offers(c.req.Driver) {
				return "cannot pause with " + driverName(c.req.Driver)
			}
			return "does not offer driver " + c.req.Driver
		},
	},
	filterGPUHost: {direct: true, pass: gpuHosts, why: whyNoGPUHost},
	"affinity": {
		pass: func(c *cycle, m uint64) uint64 {
			if len(c.selected) == 0 {
				return m
			}
			return m & c.selected[c.k]
		},
		why: whyUnselected,
	},
	"topology_spread": {soft: true, pass: withinSkew, why: whySkewed},
	"scarce": {
		soft: true,
		pass: func(c *cycle, m uint64) uint64 { return m &^ c.scarce.at(c.k) },
		why:  whyScarce,
	},
	"mvm_limit": {capacity: true, direct: true, pass: underLimit, why: func(c *cycle, i int) string {
		return fmt.Sprintf("has %d sandboxes, the limit is %d", c.p.sandboxes[i]+c.h.open[i], c.sandboxLimit(i))
	}},
	"node_safety": {pass: safe, why: func(c *cycle, i int) string {
		return fmt.Sprintf("load %.1f on %.1f CPUs, disks %.0f%%, %.0f%% and %.0f%% full",
			c.p.load[i], c.p.cpus[i], c.p.disk[0][i], c.p.disk[1][i], c.p.disk[2][i])
	}},
	"metric_stale":       staleFilter(1, "metrics", func(l *Limits) time.Duration { return l.MetricStale }),
	"local_metric_stale": staleFilter(2, "master-side metrics", func(l *Limits) time.Duration { return l.LocalStale }),
	"metadata_stale":     staleFilter(3, "registration", func(l *Limits) time.Duration { return l.MetadataStale }),
	"template_locality": {
		soft: true,
		pass: func(c *cycle, m uint64) uint64 {
			if c.req.Artifact == "" {
				return m
			}
			return m&c.withArtifact.word(c.k) | fetchers(c, m)
		},
		why: func(c *cycle, _ int) string {
			if c.req.OnDemand {
				return "neither has nor may fetch artifact " + string(c.req.Artifact)
			}
			return "does not have artifact " + string(c.req.Artifact)
		},
	},
	// A no-op, accepted because existing configurations list it.
	"thirtparty": {pass: func(_ *cycle, m uint64) uint64 { return m }, why: constant("")},
	"cpu":        cpuFilter(),
	"mem":        memFilter(),
	"disk":       resourceFilter(dimDisk, "disk", " bytes"),
	"slots":      resourceFilter(dimSlots, "slots", ""),
	filterGPUs:   gpusFilter(),
	"disk_usage": {pass: disksBelow, why: func(c *cycle, i int) string {
		return fmt.Sprintf("disks are %.0f%%, %.0f%% and %.0f%% full", c.p.disk[0][i], c.p.disk[1][i], c.p.disk[2][i])
	}},
	"realtime_create_num": {capacity: true, soft: true, pass: createsBelow, why: func(c *cycle, i int) string {
		return fmt.Sprintf("%d creates in progress on the host, %d from this master, the limit is %d",
			c.p.creating[i], c.h.creating[i], c.createLimit(i))
	}},
}

func driverName(requested string) string {
	if requested == "" {
		return "its default driver"
	}
	return "driver " + requested
}

// filterLanes returns the lanes of m for which ok is true.
func filterLanes(m uint64, ok func(i int) bool) uint64 {
	for rest := m; rest != 0; rest &= rest - 1 {
		if i := bits.TrailingZeros64(rest); !ok(i) {
			m &^= 1 << i
		}
	}
	return m
}

// unfit returns the hosts in m that cannot restore the request's saved state.
func unfit(c *cycle, m uint64) uint64 {
	if c.req.Unfit == nil && !c.req.IdlePause {
		return 0
	}
	return filterLanes(m, func(i int) bool { return c.req.unfit(c.p.hosts[i]) != "" })
}

// unfit returns why a host cannot save or restore the sandbox as r needs, or "".
func (r *Request) unfit(f *host.Record) string {
	if r.IdlePause && !f.CapabilitiesOf(r.Driver).IdlePause {
		return "has no idle pause with " + driverName(r.Driver)
	}
	if r.Unfit == nil {
		return ""
	}
	return r.Unfit(f)
}

// fetchers returns the hosts in m that may fetch the request's artifact.
func fetchers(c *cycle, m uint64) uint64 {
	if !c.req.OnDemand {
		return 0
	}
	scope := c.req.FetchScope
	return filterLanes(m, func(i int) bool {
		h := c.p.hosts[i]
		return len(scope) == 0 || slices.Contains(scope, string(h.ID)) || slices.Contains(scope, h.IP)
	})
}

func healthy(c *cycle, m uint64) uint64 {
	m &= c.p.ready &^ c.p.cordoned
	if c.p.oldest[0] >= c.cutoff[0] {
		return m
	}
	return filterLanes(m, func(i int) bool { return c.p.heartbeat[i] >= c.cutoff[0] })
}

func onlyCordoned(c *cycle, m uint64) uint64 {
	return filterLanes(m&c.p.ready&c.p.cordoned, func(i int) bool { return c.p.heartbeat[i] >= c.cutoff[0] })
}

func whyUnhealthy(c *cycle, i int) string {
	f := c.p.hosts[i]
	switch {
	case c.p.heartbeat[i] < c.cutoff[0]:
		return fmt.Sprintf("no heartbeat for %s", time.Duration(c.now-c.p.heartbeat[i]).Round(time.Millisecond))
	case !f.Ready:
		return "not ready: " + f.Reason
	}
	return string(host.Cordoned)
}

// staleFilter drops hosts whose timestamp of the given kind is too old.
func staleFilter(kind int, what string, limit func(*Limits) time.Duration) filter {
	return filter{
		pass: func(c *cycle, m uint64) uint64 {
			if limit(&c.s.limits) == 0 || c.p.oldest[kind] >= c.cutoff[kind] {
				return m
			}
			times := c.p.times(kind)
			return filterLanes(m, func(i int) bool { return times[i] >= c.cutoff[kind] })
		},
		why: func(c *cycle, i int) string {
			return fmt.Sprintf("its %s are %s old", what, time.Duration(c.now-c.p.times(kind)[i]).Round(time.Millisecond))
		},
	}
}

// sandboxLimit returns the maximum number of sandboxes on host i, or 0 for no limit.
func (c *cycle) sandboxLimit(i int) int64 {
	l := &c.s.limits
	n := c.p.sandboxLimit[i]
	if n == 0 {
		n = l.MaxSandboxes
		if len(l.MaxByType) > 0 {
			if own, ok := l.MaxByType[c.p.hosts[i].InstanceType]; ok {
				n = own
			}
		}
	}
	if l.SandboxShare < 1 {
		n = int64(math.Ceil(float64(n) * l.SandboxShare))
	}
	return n
}

func underLimit(c *cycle, m uint64) uint64 {
	if c.req.WakeBytes > 0 {
		return m // A paused sandbox does not count.
	}
	if l := &c.s.limits; l.SandboxShare == 1 && len(l.MaxByType) == 0 {
		if n := c.p.maxSandboxes + c.h.maxOpen; n < c.p.minSandboxLimit && (n < l.MaxSandboxes || l.MaxSandboxes == 0) {
			return m
		}
	}
	return filterLanes(m, func(i int) bool {
		limit := c.sandboxLimit(i)
		return limit == 0 || c.p.sandboxes[i]+c.h.open[i] < limit
	})
}

func safe(c *cycle, m uint64) uint64 {
	if per := c.s.limits.LoadPerCPU; per > 0 && c.p.maxLoad > c.p.minCPUs*per {
		m = filterLanes(m, func(i int) bool { return c.p.cpus[i] == 0 || c.p.load[i] <= c.p.cpus[i]*per })
	}
	return disksBelow(c, m)
}

func disksBelow(c *cycle, m uint64) uint64 {
	limit := c.s.limits.DiskUsage
	if limit == 0 || c.p.maxDisk < limit {
		return m
	}
	return filterLanes(m, func(i int) bool { return c.p.disk[0][i] < limit && c.p.disk[1][i] < limit && c.p.disk[2][i] < limit })
}

// createLimit returns the maximum number of concurrent creates on host i.
func (c *cycle) createLimit(i int) int64 {
	if n := max(c.p.createLimit[i], c.s.limits.Creates); n > 0 {
		return n
	}
	return 50
}

func createsBelow(c *cycle, m uint64) uint64 {
	masters, all := int64(c.s.limits.Masters), c.s.limits.Creates
	if c.p.maxCreating < all && c.h.maxOpen*masters < all {
		return m
	}
	return filterLanes(m, func(i int) bool {
		limit := c.createLimit(i)
		return c.p.creating[i] < limit && c.h.creating[i]*masters < limit
	})
}

// fits returns the hosts in m that have at least the requested amount free in one dimension.
func (c *cycle) fits(dim int, m uint64) uint64 {
	p, h, requested := c.p, c.h, c.requested[dim]
	if c.degraded && c.s.limits.DegradedReserve > 0 || dim == dimDisk && (c.evicting || !c.req.isCreate()) {
		return filterLanes(m, func(i int) bool { return requested <= c.available(dim, i) })
	}
	switch {
	case requested <= p.minFree[dim]-h.peak[dim]:
		return m
	case requested > p.maxFree[dim]:
		return 0
	}
	free, reserved := &p.free[dim], &h.amount[dim]
	if bits.OnesCount64(m) < lanes/4 {
		for rest := m; rest != 0; rest &= rest - 1 {
			if i := bits.TrailingZeros64(rest); requested > free[i]-reserved[i] {
				m &^= 1 << i
			}
		}
		return m
	}
	var short uint64 // The loop has no branches, because their outcomes would be unpredictable.
	for i := range lanes {
		short |= uint64(free[i]-reserved[i]-requested) >> 63 << i
	}
	return m &^ short
}

// available returns host i's reported free amount of a dimension, minus reservations and the degraded-mode
// reserve.
func (c *cycle) available(dim, i int) int64 {
	n := c.p.free[dim][i]
	if dim == dimDisk && c.evicting {
		n = offerOf(c.p.hosts[i]).Obtainable(c.req.claim())
	} else if dim == dimDisk && !c.req.isCreate() {
		n = offerOf(c.p.hosts[i]).Left(c.req.claim())
	}
	n -= c.h.amount[dim][i]
	if c.degraded && dim != dimGPUs { // A reserve would take a whole card, and the host refuses one that is in use.
		n -= int64(float64(c.p.allocatable[dim][i]) * c.s.limits.DegradedReserve)
	}
	return n
}

// claim returns what r needs of a host's disk.
func (r *Request) claim() room.Claim {
	c := room.Claim{Kind: room.Create, Bytes: r.Resources.DiskBytes}
	if r.Wake {
		c.Kind = room.Resume
		c.Own = clampAmount(r.SavedOnHost)
	} else if r.WakeBytes > 0 {
		c.Kind = room.Install
		c.Disk = clampAmount(r.WakeBytes)
	}
	return c
}

// isCreate reports whether r has the claim of a create, for which pages have precomputed the free disk space.
func (r *Request) isCreate() bool { return !r.Wake && r.WakeBytes <= 0 }

func resourceFilter(dim int, name, unit string) filter {
	return filter{
		capacity: true,
		direct:   true,
		pass: func(c *cycle, m uint64) uint64 {
			if c.requested[dim] == 0 && c.req.Direct != "" {
				return m // A wake-up that has kept its disk needs none, even if its host has less than it has promised.
			}
			return c.fits(dim, m)
		},
		why: func(c *cycle, i int) string {
			free, requested := max(0, c.available(dim, i)), c.requested[dim]
			amount := func(n int64) string { return fmt.Sprintf("%d%s", n, unit) }
			if unit == " bytes" {
				amount = formatSize
			}
			return fmt.Sprintf("%s: %s free, %s requested, %s short", name, amount(free), amount(requested), amount(requested-free))
		},
	}
}

// cpuFilter checks free CPU and the utilization of the whole machine.
func cpuFilter() filter {
	f := resourceFilter(dimCPU, "CPU", "m")
	pass, why := f.pass, f.why
	f.pass = func(c *cycle, m uint64) uint64 {
		m = pass(c, m)
		limit := c.s.limits.MaxCPUUtil
		if limit == 0 || c.p.maxUtil < limit {
			return m
		}
		return filterLanes(m, func(i int) bool { return c.p.cpuUtil[i] < limit })
	}
	f.why = func(c *cycle, i int) string {
		if c.requested[dimCPU] <= c.available(dimCPU, i) {
			return fmt.Sprintf("CPU: %.0f%% busy, the limit is %.0f%%", c.p.cpuUtil[i], c.s.limits.MaxCPUUtil)
		}
		return why(c, i)
	}
	return f
}

// memFilter checks free memory, and the reserve of physical memory on hosts that measure it.
func memFilter() filter {
	f := resourceFilter(dimMem, "memory", " bytes")
	pass, why := f.pass, f.why
	f.pass = func(c *cycle, m uint64) uint64 {
		m, requested := pass(c, m), c.requested[dimMem]
		if c.p.minMem >= maxAmount || len(c.s.reserved) == 0 && c.p.minMem >= requested+c.s.limits.MemReserved {
			return m
		}
		headroom, all := c.s.limits.MemReserved, &c.p.allocatable[dimMem]
		if len(c.s.reserved) > 0 {
			return filterLanes(m, func(i int) bool { return c.p.mem[i] == maxAmount || requested+c.reserved(i) <= c.p.mem[i] })
		}
		for rest := m; rest != 0; rest &= rest - 1 { // This is the common case of c.reserved, inlined.
			i := bits.TrailingZeros64(rest) & (lanes - 1)
			n := headroom
			if n >= all[i] {
				n = c.reserved(i)
			}
			if unused := c.p.mem[i]; requested+n > unused && unused != maxAmount {
				m &^= 1 << i
			}
		}
		return m
	}
	f.why = func(c *cycle, i int) string {
		if c.requested[dimMem] <= c.available(dimMem, i) {
			return fmt.Sprintf("memory: %d bytes unused, %d requested and %d reserved",
				max(0, c.p.mem[i]), c.requested[dimMem], c.reserved(i))
		}
		return why(c, i)
	}
	return f
}

// reserved returns the physical memory to keep free on host i.
func (c *cycle) reserved(i int) int64 {
	n, all := c.s.limits.MemReserved, c.p.allocatable[dimMem][i]
	if len(c.s.reserved) > 0 {
		if own, ok := c.s.reserved[c.p.hosts[i].InstanceType]; ok {
			n = own.bytes
			if own.share > 0 {
				n = int64(float64(all) * own.share)
			}
		}
	}
	if n > 0 && n >= all {
		n = (all + 9) / 10
	}
	return n
}

// withinSkew drops hosts whose domain would exceed the maximum skew of a hard Spread.
func withinSkew(c *cycle, m uint64) uint64 {
	for i := range c.spreads {
		s := &c.spreads[i]
		if !s.hard {
			continue
		}
		m &= s.key.word(c.k)
		for d, n := range s.count {
			if n+1-s.least > s.maxSkew {
				m &^= s.domains[d].word(c.k)
			}
		}
	}
	return m
}

func whySkewed(c *cycle, i int) string {
	for n, s := range c.spreads {
		if s.hard && s.key.word(c.k)>>i&1 == 0 {
			return fmt.Sprintf("has no label %.80s, which the request spreads over", c.req.Affinity.Spread[n].Key)
		}
	}
	return "its topology domain would exceed the maximum skew"
}

func whyScarce(c *cycle, i int) string {
	var keys []string
	for n := range c.s.scarce {
		label := &c.s.scarce[n]
		value, own := c.p.hosts[i].Labels[label.Key]
		required := c.req.Affinity != nil && slices.ContainsFunc(c.req.Affinity.Terms, label.requiredBy)
		if key, _ := c.view.tags.get(tag{kind: tagKey, key: label.Key}); !required &&
			key.word(c.k)>>i&1 == 1 && (!own || label.matches(value)) {
			keys = append(keys, label.Key)
		}
	}
	if len(keys) == 0 {
		return "has a scarce label that no matching affinity term requests"
	}
	return "reserved for requests whose affinity or selector requires its label " + strings.Join(keys, " and ")
}
