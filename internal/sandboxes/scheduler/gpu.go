package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Every profile has these two filters, whether or not its configuration lists them.
const (
	filterGPUHost = "gpu_host"
	filterGPUs    = "gpus"
)

// scarceGPULabel is the label that reserves a host by default. A request for cards need not select it.
const scarceGPULabel = "gpu"

// withFilter returns list with the filter name at its end, unless list or other has it.
func withFilter(list, other []string, name string) []string {
	if slices.Contains(list, name) || slices.Contains(other, name) {
		return list
	}
	return append(slices.Clip(list), name)
}

// gpuHosts returns the hosts in m whose cards suit the request. For a request without cards, the first pass of a
// decision keeps only the hosts that have none.
func gpuHosts(c *cycle, m uint64) uint64 {
	switch {
	case c.sparesGPUs:
		return m &^ c.withGPUs.word(c.k)
	case c.requested[dimGPUs] == 0:
		return m
	}
	return filterLanes(m, func(i int) bool { return c.req.lacksGPU(c.p.hosts[i]) == "" })
}

func whyNoGPUHost(c *cycle, i int) string {
	if c.sparesGPUs {
		return "has GPUs, and a host without any has room"
	}
	return c.req.lacksGPU(c.p.hosts[i])
}

// lacksGPU returns why a host can never give r its cards, or "".
func (r *Request) lacksGPU(f *host.Record) string {
	switch {
	case f.GPU == host.GPU{}:
		return "has no GPU"
	case !f.GPU.IsOneOf(r.GPUTypes):
		return "has " + f.GPU.Model
	case !f.CapabilitiesOf(r.Driver).GPUs:
		return fmt.Sprintf("cannot use its %s under %s", f.GPU, cmp.Or(r.Driver, f.DefaultDriver, host.DriverRunsc))
	}
	return ""
}

// gpusFilter checks the free cards. A request without cards also fits a host that has lost some of those in use.
func gpusFilter() filter {
	f := resourceFilter(dimGPUs, "GPUs", "")
	pass := f.pass
	f.pass = func(c *cycle, m uint64) uint64 {
		if c.requested[dimGPUs] == 0 {
			return m
		}
		return pass(c, m)
	}
	return f
}

// runWithoutGPUHosts reports whether a request that needs no card has found a host without cards, which leaves the CPU
// and memory of the others to the sandboxes that use their cards. The request's own preferences come first.
func (c *cycle) runWithoutGPUHosts(d *Decision) bool {
	r := c.req
	prefers := r.Affinity != nil && len(r.Affinity.Preferred)+len(r.Affinity.Spread) > 0
	if c.withGPUs == nil || r.Resources.GPUs > 0 || r.Direct != "" || r.listAll || prefers {
		return false
	}
	c.sparesGPUs = true
	defer func() { c.sparesGPUs = false }()
	return c.runWithout(d, nil)
}

// gpuReasons tells a request for cards that no host suits what the fleet has instead.
func (c *cycle) gpuReasons() string {
	if c.req.Resources.GPUs == 0 {
		return ""
	}
	var reasons []string
	for _, f := range c.view.Hosts() {
		switch why := c.req.lacksGPU(&f); {
		case why == "":
			return ""
		case f.GPU != host.GPU{} && len(reasons) < 3:
			reasons = append(reasons, fmt.Sprintf("; host %s %s", f.ID, why))
		}
	}
	switch {
	case len(reasons) == 0:
		return "; no host has a GPU"
	case len(c.req.GPUTypes) > 0:
		return "; it needs a GPU of type " + strings.Join(c.req.GPUTypes, " or ") + strings.Join(reasons, "")
	}
	return strings.Join(reasons, "")
}
