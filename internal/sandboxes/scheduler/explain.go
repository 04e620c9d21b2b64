package scheduler

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Drop records the first filter that rejected a host.
type Drop struct {
	Host   host.ID
	Plugin string
	Reason string
}

// Scored is a feasible host and its score.
type Scored struct {
	Host  host.ID
	Score float64
}

// Part is one plugin's score, 0..100, and its normalized weight.
type Part struct {
	Plugin string
	Score  float64
	Weight float64
}

// Nearest is the host with the smallest shortfall among those that lack only capacity.
type Nearest struct {
	Host  host.ID
	Short host.Resources // additional resources needed
}

// String describes the shortfall as a sentence fragment.
func (n *Nearest) String() string {
	var missing []string
	for _, part := range []struct {
		n    int64
		text string
	}{
		{n.Short.MilliCPU, fmt.Sprintf("%dm more CPU", n.Short.MilliCPU)},
		{n.Short.MemBytes, formatSize(n.Short.MemBytes) + " more memory"},
		{n.Short.DiskBytes, formatSize(n.Short.DiskBytes) + " more disk"},
		{n.Short.Slots, fmt.Sprintf("%d more slots", n.Short.Slots)},
		{n.Short.GPUs, fmt.Sprintf("%d more GPUs", n.Short.GPUs)},
	} {
		if part.n > 0 {
			missing = append(missing, part.text)
		}
	}
	return fmt.Sprintf("would fit if %s had %s", n.Host, strings.Join(missing, " and "))
}

func formatSize(n int64) string {
	if n >= 1<<20 {
		return fmt.Sprintf("%d MiB", (n+1<<20-1)>>20)
	}
	return fmt.Sprintf("%d bytes", n)
}

// explain records why filter f dropped each host in mask m of the current page.
func (c *cycle) explain(d *Decision, f int, m uint64) {
	for ; m != 0; m &= m - 1 {
		i := bits.TrailingZeros64(m)
		d.Dropped = append(d.Dropped, Drop{c.p.hosts[i].ID, c.prof.filters[f].name, c.prof.filters[f].why(c, i)})
	}
}

func (c *cycle) explainScores(d *Decision) {
	for _, r := range c.list {
		d.Scores = append(d.Scores, Scored{c.view.at(r.lane).ID, r.score})
	}
	slices.SortStableFunc(d.Scores, func(a, b Scored) int { return cmp.Compare(b.Score, a.Score) })
}

// PartSharedImage names the part of template_locality that a host gets for its other images.
const PartSharedImage = "shared_image"

// parts breaks down the score of the host in lane n by plugin.
func (c *cycle) parts(n int32) []Part {
	c.setPage(int(n / lanes))
	var parts []Part
	for k, score := range c.prof.scores {
		c.total = [lanes]float64{}
		if c.prof.inapplicable[k] != nil && c.prof.inapplicable[k](c) {
			c.total[n%lanes] = 100
		} else {
			score(c, 1<<(n%lanes), 1, &c.total)
		}
		part := Part{c.prof.names[k], c.total[n%lanes], c.prof.weights[k]}
		if part.Plugin != "template_locality" || c.req.Shares == nil {
			parts = append(parts, part)
			continue
		}
		// This part is shown separately.
		shared := Part{PartSharedImage, sharedImage(c, int(n%lanes)), part.Weight * sharedImageWeight}
		part.Score -= float64(shared.Score * sharedImageWeight)
		parts = append(parts, part, shared)
	}
	return parts
}

// filterNotes explain the filters whose names, which the rules file uses, do not speak for themselves.
var filterNotes = map[string]string{
	"mvm_limit":           " (at the limit of sandboxes for a host)",
	"realtime_create_num": " (at the limit of concurrent creates)",
}

// placementError explains why no host is feasible. It distinguishes an ineligible fleet, which needs an
// operator, from a full one, which needs time or more hosts.
func (c *cycle) placementError(d *Decision) error {
	if kind := c.req.volumeKind(); kind != "" && c.driver == nil && c.view.Len() > 0 {
		return fault.New(fault.Unsupported, "place sandbox %s: no host can mount %s with %s: %s",
			c.req.Sandbox, kind, driverName(c.req.Driver), host.UpgradeAdvice)
	}
	if c.req.Pause && c.driver == nil && c.view.Len() > 0 {
		if offering, _ := c.view.tags.get(tag{kind: tagDriver, value: c.req.Driver}); offering != nil || c.req.Driver == "" {
			return fault.New(fault.Unsupported,
				"place sandbox %s: no host can pause with %s, which on_timeout pause and saved state need: %s",
				c.req.Sandbox, driverName(c.req.Driver), host.UpgradeAdvice)
		}
	}
	if c.req.Driver != "" && c.driver == nil && c.view.Len() > 0 {
		return fault.New(fault.DriverMissing, "place sandbox %s: no host offers driver %s", c.req.Sandbox, c.req.Driver)
	}
	code, parts := fault.NoHost, []string{}
	for _, o := range d.DropCounts {
		if subcause := filters[o.Plugin].subcause; subcause != nil {
			if n := c.droppedFor(o.Plugin, subcause); n > 0 {
				parts = append(parts, fmt.Sprintf("%s %d", subcause.name, n))
				o.Hosts -= n
			}
		}
		if o.Hosts > 0 {
			parts = append(parts, fmt.Sprintf("%s %d%s", o.Plugin, o.Hosts, filterNotes[o.Plugin]))
		}
		if filters[o.Plugin].capacity {
			code = fault.NoCapacity
		}
	}
	reasons := "no host is registered"
	if len(parts) > 0 {
		reasons = "dropped by " + strings.Join(parts, ", ")
	}
	var remedy string
	if code == fault.NoCapacity {
		d.Nearest = c.nearest()
	}
	if d.Nearest != nil {
		reasons += "; it " + d.Nearest.String()
	}
	if d.Nearest != nil && d.Nearest.Short.DiskBytes > 0 {
		h, _ := c.view.Host(d.Nearest.Host)
		var cause string
		cause, remedy = offerOf(&h).Explain()
		reasons += ": " + cause
	}
	if c.req.Pin != "" {
		reasons += "; its volumes are on host " + string(c.req.Pin)
	}
	reasons += c.unfitReasons() + c.gpuReasons()
	hosts := "hosts"
	if d.Considered == 1 {
		hosts = "host"
	}
	message := fmt.Sprintf("place sandbox %s: %d %s considered, %s", c.req.Sandbox, d.Considered, hosts, reasons)
	return &fault.Error{Code: code, Message: message, Remedy: remedy}
}

// droppedFor counts the hosts that reached the filter called plugin and were dropped for that cause.
func (c *cycle) droppedFor(plugin string, why *cause) (hosts int) {
	for k, p := range c.view.pages {
		c.setPage(k)
		m := why.drops(c, p.live)
		for _, n := range c.running {
			f := &c.prof.filters[n]
			if m == 0 || f.name == plugin {
				break
			}
			m = f.pass(c, m)
		}
		hosts += bits.OnesCount64(m)
	}
	return hosts
}

// resourceFilters maps the filters that check free capacity to their dimensions.
var resourceFilters = map[string]int{"cpu": dimCPU, "mem": dimMem, "disk": dimDisk, "slots": dimSlots, filterGPUs: dimGPUs}

// nearest returns the host with the smallest shortfall relative to its allocatable resources.
func (c *cycle) nearest() *Nearest {
	var best *Nearest
	var least float64
	for k, p := range c.view.pages {
		c.setPage(k)
		m := p.live
		for _, n := range c.running { // This list excludes the filters that were relaxed.
			f := &c.prof.filters[n]
			if _, ok := resourceFilters[f.name]; !ok {
				m = f.pass(c, m)
			}
		}
		for ; m != 0; m &= m - 1 {
			i := bits.TrailingZeros64(m)
			var short [dims]int64
			var sum float64
			for d := range dims {
				short[d] = max(0, c.requested[d]-c.available(d, i))
				if short[d] > 0 {
					sum += float64(short[d]) / float64(max(1, p.allocatable[d][i]))
				}
			}
			if sum == 0 || best != nil && (sum > least || sum == least && p.hosts[i].ID > best.Host) {
				continue // A host without a shortfall failed for another reason, such as CPU load.
			}
			least = sum
			best = &Nearest{
				p.hosts[i].ID, host.Resources{
					MilliCPU: short[dimCPU], MemBytes: short[dimMem], DiskBytes: short[dimDisk], Slots: short[dimSlots], GPUs: short[dimGPUs],
				},
			}
		}
	}
	return best
}

// unfitReasons explains the first few hosts that cannot restore the request's saved state.
func (c *cycle) unfitReasons() string {
	var reasons []string
	for k, p := range c.view.pages {
		c.setPage(k)
		for m := unfit(c, p.live); m != 0 && len(reasons) < 3; m &= m - 1 {
			f := p.hosts[bits.TrailingZeros64(m)]
			reasons = append(reasons, fmt.Sprintf("; host %s: %s", f.ID, c.req.unfit(f)))
		}
	}
	return strings.Join(reasons, "")
}

// volumeKind names the volumes that a driver must be able to mount, if any.
func (r *Request) volumeKind() string {
	switch {
	case r.Downloads:
		return "recordings of downloads"
	case r.ReadOnly:
		return "read-only volumes"
	case r.Volumes:
		return "volumes"
	}
	return ""
}
