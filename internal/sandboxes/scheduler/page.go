package scheduler

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// lanes is the number of hosts in a page, one per bit of a word.
const lanes = 64

// page stores up to 64 hosts in columns. It is immutable once its view is built; a newer view shares the
// unchanged pages.
type page struct {
	gen                   uint64 // generation of the view that created the page
	serial                uint64 // unique among all pages
	live, ready, cordoned uint64

	hosts [lanes]*host.Record
	hash  [lanes]uint64 // of the host ID, to break ties

	heartbeat, metric, local, meta [lanes]int64 // nanoseconds
	oldest                         [4]int64     // minimum of each timestamp over live lanes

	free, allocatable             [dims][lanes]int64 // by dimension: reported free and allocatable amounts
	minFree, maxFree              [dims]int64        // of free over live lanes
	reciprocal                    [dims][lanes]float64
	mem                           [lanes]int64 // unused physical memory; maxAmount if unknown
	cpus                          [lanes]float64
	cpuUtil, load                 [lanes]float64
	disk                          [3][lanes]float64
	minMem                        int64 // this and the following extremes cover live lanes
	maxSandboxes, minSandboxLimit int64
	maxCreating                   int64
	maxDisk                       float64
	maxLoad                       float64
	minCPUs                       float64
	maxUtil                       float64
	creating                      [lanes]int64
	createLimit                   [lanes]int64
	sandboxes, sandboxLimit       [lanes]int64
}

// serials numbers pages, so that a cache can identify a page without retaining it.
var serials atomic.Uint64

// The dimensions of host.Resources, as columns.
const (
	dimCPU = iota
	dimMem
	dimDisk
	dimSlots
	dimGPUs
	dims
)

// maxAmount caps resource amounts so that their sums do not overflow.
const maxAmount = int64(1) << 60

func amounts(r host.Resources) [dims]int64 {
	return [dims]int64{r.MilliCPU, r.MemBytes, r.DiskBytes, r.Slots, r.GPUs}
}

func clampAmount(n int64) int64 { return min(maxAmount, max(0, n)) }

// offerOf returns what h reports about its disk, within limits that keep sums from overflowing.
func offerOf(h *host.Record) room.Offer {
	o := room.OfferOf(h)
	o.Allocatable = clampAmount(o.Allocatable)
	o.Allocated = clampAmount(o.Allocated)
	s := &o.Sleepers
	s.WakeRoom = clampAmount(s.WakeRoom)
	s.Bytes = clampAmount(s.Bytes)
	s.Margin = clampAmount(s.Margin)
	return o
}

// percent clamps a measurement to 0..100. NaN counts as 100, the worst case.
func percent(x float64) float64 {
	if math.IsNaN(x) {
		return 100
	}
	return min(100, max(0, x))
}

// put fills lane i from h.
func (p *page) put(i int, h *host.Record) {
	bit := uint64(1) << i
	p.hosts[i] = h
	p.hash[i] = idHash(h.ID)
	p.live |= bit
	p.ready = p.ready &^ bit
	p.cordoned = p.cordoned &^ bit
	if h.Ready {
		p.ready |= bit
	}
	if h.Cordoned {
		p.cordoned |= bit
	}
	p.heartbeat[i] = nanos(h.HeartbeatAt)
	p.metric[i] = orHeartbeat(h.Usage.MetricAt, p.heartbeat[i])
	p.local[i] = orHeartbeat(h.Usage.LocalMetricAt, p.heartbeat[i])
	p.meta[i] = orHeartbeat(h.Usage.MetadataAt, p.heartbeat[i])
	allocatable, used := amounts(h.Allocatable), amounts(h.Allocated)
	for d := range dims {
		all := clampAmount(allocatable[d])
		p.allocatable[d][i] = all
		p.free[d][i] = all - clampAmount(used[d])
		p.reciprocal[d][i] = 0
		if all > 0 {
			p.reciprocal[d][i] = 1 / float64(all)
		}
	}
	p.free[dimDisk][i] = offerOf(h).Left(room.Claim{Kind: room.Create})
	p.mem[i] = maxAmount
	if h.Capacity.MemBytes > 0 && h.Usage.MemUsedBytes > 0 { // Otherwise it was not measured.
		p.mem[i] = clampAmount(h.Capacity.MemBytes) - clampAmount(h.Usage.MemUsedBytes)
	}
	p.cpus[i] = float64(clampAmount(h.Capacity.MilliCPU)) / 1000
	p.cpuUtil[i] = percent(h.CPUUtil)
	p.load[i] = min(1e9, max(0, h.Usage.CPULoad))
	if math.IsNaN(h.Usage.CPULoad) {
		p.load[i] = 1e9
	}
	p.disk[0][i] = percent(h.Usage.DataDisk)
	p.disk[1][i] = percent(h.Usage.StorageDisk)
	p.disk[2][i] = percent(h.Usage.SysDisk)
	p.creating[i] = clampAmount(h.Usage.Creating)
	p.createLimit[i] = clampAmount(h.Usage.CreateLimit)
	p.sandboxes[i] = clampAmount(int64(h.Sandboxes))
	p.sandboxLimit[i] = clampAmount(h.Usage.MaxSandboxes)
}

func (p *page) remove(i int) {
	bit := uint64(1) << i
	p.live = p.live &^ bit
	p.ready = p.ready &^ bit
	p.cordoned = p.cordoned &^ bit
	p.hosts[i] = nil
}

// seal computes the page's aggregates.
func (p *page) seal() {
	for k := range p.oldest {
		p.oldest[k] = math.MaxInt64
	}
	for d := range dims {
		p.minFree[d] = math.MaxInt64
		p.maxFree[d] = math.MinInt64
	}
	p.maxDisk = 0
	p.maxUtil = 0
	p.minMem = maxAmount
	p.maxSandboxes = 0
	p.minSandboxLimit = math.MaxInt64
	p.maxCreating = 0
	p.maxLoad = 0
	p.minCPUs = math.MaxFloat64
	for m := p.live; m != 0; m &= m - 1 {
		i := bits.TrailingZeros64(m)
		p.oldest = [4]int64{
			min(p.oldest[0], p.heartbeat[i]), min(p.oldest[1], p.metric[i]), min(p.oldest[2], p.local[i]), min(p.oldest[3], p.meta[i]),
		}
		for d := range dims {
			p.minFree[d] = min(p.minFree[d], p.free[d][i])
			p.maxFree[d] = max(p.maxFree[d], p.free[d][i])
		}
		p.maxDisk = max(p.maxDisk, p.disk[0][i], p.disk[1][i], p.disk[2][i])
		p.maxSandboxes = max(p.maxSandboxes, p.sandboxes[i])
		p.maxCreating = max(p.maxCreating, p.creating[i])
		if p.sandboxLimit[i] > 0 {
			p.minSandboxLimit = min(p.minSandboxLimit, p.sandboxLimit[i])
		}
		p.maxLoad = max(p.maxLoad, p.load[i])
		p.minCPUs = min(p.minCPUs, p.cpus[i])
		p.minMem = min(p.minMem, p.mem[i])
		p.maxUtil = max(p.maxUtil, p.cpuUtil[i])
	}
}

// nanos returns t in Unix nanoseconds, or 0 for the zero time.
func nanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func orHeartbeat(t time.Time, heartbeat int64) int64 {
	if t.IsZero() {
		return heartbeat
	}
	return nanos(t)
}

// idHash is FNV-1a followed by a finalizer, because FNV mixes its low bits poorly.
func idHash(id host.ID) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(id) {
		h = (h ^ uint64(id[i])) * 1099511628211
	}
	return mix(h)
}

func mix(x uint64) uint64 {
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
