package tenant

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Grants are the rights that the operator gave a tenant. A host's own allow-lists still apply.
type Grants struct {
	Sandboxes    bool `json:"sandboxes"`     // use the master's API at all
	Hosts        bool `json:"hosts"`         // choose hosts by name or label
	Drivers      bool `json:"drivers"`       // choose a driver other than the default
	HostMounts   bool `json:"host_mounts"`   // mount host directories
	Capabilities bool `json:"capabilities"`  // add capabilities
	RunTemplates bool `json:"run_templates"` // start Workspaces from any template of the operator's tenant

	PrivateNetworks bool `json:"private_networks"` // allow private addresses in a network policy
	GPUs            bool `json:"gpus,omitempty"`   // give sandboxes GPUs
}

// AllGrants returns the grants of an operator.
func AllGrants() Grants {
	return Grants{Sandboxes: true, Hosts: true, Drivers: true, HostMounts: true, Capabilities: true, RunTemplates: true, PrivateNetworks: true, GPUs: true}
}

// ByName returns the fields of g by their JSON names.
func (g *Grants) ByName() map[string]*bool {
	return map[string]*bool{
		"sandboxes": &g.Sandboxes, "hosts": &g.Hosts, "drivers": &g.Drivers, "host_mounts": &g.HostMounts,
		"capabilities": &g.Capabilities, "run_templates": &g.RunTemplates, "private_networks": &g.PrivateNetworks, "gpus": &g.GPUs,
	}
}

// Names returns the sorted names of the grants that are given.
func (g *Grants) Names() (names []string) {
	for name, given := range g.ByName() {
		if *given {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Quota limits what a tenant uses at one time. Zero means no limit.
type Quota struct {
	Sandboxes        int64 `json:"sandboxes"`
	CPUMillis        int64 `json:"cpu_millis"`
	MemoryBytes      int64 `json:"memory_bytes"`
	DiskBytes        int64 `json:"disk_bytes"`
	CreatesPerSecond int64 `json:"creates_per_second"`
	StorageBytes     int64 `json:"storage_bytes"`
	GPUs             int64 `json:"gpus,omitempty"`
}

// ByName returns the fields of q by their JSON names.
func (q *Quota) ByName() map[string]*int64 {
	return map[string]*int64{
		"sandboxes": &q.Sandboxes, "cpu_millis": &q.CPUMillis, "memory_bytes": &q.MemoryBytes, "disk_bytes": &q.DiskBytes,
		"creates_per_second": &q.CreatesPerSecond, "storage_bytes": &q.StorageBytes, "gpus": &q.GPUs,
	}
}

// maxLimit keeps sums of limits from overflowing, and limits exact in JavaScript.
const maxLimit = 1 << 53

// Check returns fault.InvalidInput if a limit is out of range.
func (q *Quota) Check() error {
	for name, limit := range q.ByName() {
		if *limit < 0 || *limit > maxLimit {
			return fault.New(fault.InvalidInput, "quota %s: must be 0 (no limit) to %d", name, int64(maxLimit))
		}
	}
	return nil
}

// assign sets the fields that values names.
func assign[T any](kind string, fields map[string]*T, values map[string]T) error {
	for name, value := range values {
		field, known := fields[name]
		if !known {
			return fault.New(fault.InvalidInput, "%s %.64q: must be one of %s", kind, name, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		*field = value
	}
	return nil
}

// Set changes the named grants and limits. After fault.InvalidInput, the caller must discard t.
func (t *Tenant) Set(grants map[string]bool, quota map[string]int64) error {
	return cmp.Or(assign("grant", t.Grants.ByName(), grants), assign("quota", t.Quota.ByName(), quota), t.Quota.Check())
}
