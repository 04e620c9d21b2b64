package e2b

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// sandboxSize is the size in a create or a connect.
type sandboxSize struct {
	CPUCount *int64 `json:"cpuCount"`
	MemoryMB *int64 `json:"memoryMB"`
}

// quantities returns the master's form of a size. A value of 0 is left out.
func quantities(cpuCount, memoryMB int64) (cpu, mem string) {
	if cpuCount > 0 {
		cpu = strconv.FormatInt(cpuCount, 10)
	}
	if memoryMB > 0 {
		mem = fmt.Sprintf("%dMi", memoryMB)
	}
	return cpu, mem
}

// or returns the two fields, with defaults for those that are absent.
func (s sandboxSize) or(cpuCount, memoryMB int64) (_, _ int64) {
	return *cmp.Or(s.CPUCount, &cpuCount), *cmp.Or(s.MemoryMB, &memoryMB)
}

// apply puts the size, if there is one, into a create.
func (s sandboxSize) apply(req *client.SandboxCreateRequest) error {
	if s == (sandboxSize{}) {
		return nil
	}
	if cpus, mib := s.or(1, 1); cpus < 1 || mib < 1 {
		return fault.New(fault.InvalidInput, "cpuCount and memoryMB must be positive")
	}
	if len(req.Containers) == 0 {
		req.Containers = []client.Container{{}}
	}
	cpu, mem := quantities(s.or(0, 0))
	req.Containers[0].Resources = &client.ResourceSpec{CPU: cpu, Mem: mem}
	return nil
}

// createSized creates a sandbox of the given size. E2B's API has no warnings, so it is an error if the
// template's size would win.
func (c *call) createSized(req client.SandboxCreateRequest, size sandboxSize) (none client.SandboxResponse, _ error) {
	if size == (sandboxSize{}) {
		return c.api.CreateSandbox(c.ctx, req)
	}
	if err := size.apply(&req); err != nil {
		return none, err
	}
	dry := req
	dry.NamedVolumes = nil // the sandbox of a repeated request holds them
	preview, err := c.api.PreviewSandbox(c.ctx, dry)
	if err != nil {
		return none, err
	}
	got := preview.MergedRequest.Containers[0].Resources
	milli, cpuErr := sandbox.MilliCPU(got.CPU)
	bytes, memErr := sandbox.Bytes(got.Mem, "Mi")
	if err := cmp.Or(cpuErr, memErr); err != nil {
		return none, err
	}
	switch cpus, mib := size.or(cores(milli), bytes>>20); {
	case cpus != cores(milli):
		return none, fault.New(fault.InvalidInput, "the template has the fixed size cpuCount %d: build it with maxCpuCount", cores(milli))
	case mib != bytes>>20:
		return none, fault.New(fault.InvalidInput, "the template has the fixed size memoryMB %d: build it with maxMemoryMB", bytes>>20)
	}
	return c.api.CreateSandbox(c.ctx, req)
}

// growth returns the resize that gives a sandbox this size. It has no quantities if the sandbox has that size.
func (s sandboxSize) growth(of *client.Sandbox) (client.SandboxResizeRequest, error) {
	r := client.SandboxResizeRequest{SandboxID: of.SandboxID}
	hasCPUs, hasMiB := cores(of.MilliCPU), of.MemBytes>>20
	cpus, mib := s.or(hasCPUs, hasMiB)
	if cpus < hasCPUs || mib < hasMiB {
		return r, fault.New(fault.InvalidInput, "sandbox %s cannot shrink: it has cpuCount %d, memoryMB %d", of.SandboxID, hasCPUs, hasMiB)
	}
	cpu, mem := quantities(cpus, mib)
	if cpus > hasCPUs {
		r.CPU = cpu
	}
	if mib > hasMiB {
		r.Mem = mem
	}
	return r, nil
}
