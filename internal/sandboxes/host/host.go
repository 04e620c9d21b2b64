// Package host describes the machines that run cubelets, and their health.
//
// The template and sandbox APIs call a host a node; in Go code, Node is reserved for workspaces. Health is
// derived from a host's record and never stored. This package must not read a clock or a database.
package host

import (
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// ID is the permanent identifier of a host. The API calls it node_id.
type ID string

// nameSuffix marks the ID of a machine whose Kubernetes node has the name of an earlier one. No node's name has an underscore.
var nameSuffix = lazyregexp.New(`_[0-9a-f]{8}$`)

// SuccessorID returns an ID for a later machine with a node's name.
func SuccessorID(nodeName string, random uint32) ID {
	return ID(fmt.Sprintf("%s_%08x", nodeName, random))
}

// NodeName returns the name of the Kubernetes node that a host with this ID would run on.
func (id ID) NodeName() string {
	if nameSuffix.MatchString(string(id)) {
		return string(id[:strings.LastIndexByte(string(id), '_')])
	}
	return string(id)
}

// Resources are amounts that a host offers or a sandbox requests. They are integers so that sums are exact:
// CPU in millicores, memory and disk in bytes.
type Resources struct {
	MilliCPU  int64 `json:"milli_cpu"`      // CPU in thousandths of a core
	MemBytes  int64 `json:"mem_bytes"`      // memory in bytes
	DiskBytes int64 `json:"disk_bytes"`     // disk space in bytes
	Slots     int64 `json:"slots"`          // number of sandboxes
	GPUs      int64 `json:"gpus,omitempty"` // number of whole cards
}

// Add returns r + o.
func (r Resources) Add(o Resources) Resources {
	return Resources{r.MilliCPU + o.MilliCPU, r.MemBytes + o.MemBytes, r.DiskBytes + o.DiskBytes, r.Slots + o.Slots, r.GPUs + o.GPUs}
}

// Sub returns r - o.
func (r Resources) Sub(o Resources) Resources {
	return Resources{r.MilliCPU - o.MilliCPU, r.MemBytes - o.MemBytes, r.DiskBytes - o.DiskBytes, r.Slots - o.Slots, r.GPUs - o.GPUs}
}

// Fits reports whether r is at most capacity in every dimension. What needs no card fits even where cards are overdrawn.
func (r Resources) Fits(capacity Resources) bool {
	return r.MilliCPU <= capacity.MilliCPU && r.MemBytes <= capacity.MemBytes &&
		r.DiskBytes <= capacity.DiskBytes && r.Slots <= capacity.Slots && r.GPUs <= max(0, capacity.GPUs)
}

// Registration is what a cubelet reports at startup. Only the host applies overcommit, and Allocatable
// includes it.
type Registration struct {
	ID            ID
	IP            string // advertised address
	GRPCPort      int
	InstanceType  string
	ClusterLabel  string
	Zone          string
	Labels        map[string]string
	Drivers       []string // see OfferedDrivers
	DefaultDriver string   // used when a request names no driver
	EgressProxy   bool     `json:",omitempty"` // can check names and inject headers
	Capacity      Resources
	Allocatable   Resources
	Version       string // of the cubelet
	// Revision is the host's usage revision at registration. Lower revisions come from an earlier run of
	// the cubelet.
	Revision int64

	DriverCapabilities map[string]DriverCapabilities `json:",omitempty"` // see CapabilitiesOf
	// Guest is the SHA-256 of the guest that the host supplies; empty if it supplies none.
	Guest string `json:",omitempty"`
	// RunscCapabilities are the capabilities that sandboxes may add under the runsc driver.
	RunscCapabilities []string `json:",omitempty"`
	// MicroVMCapabilities are those under the microvm driver.
	MicroVMCapabilities []string `json:",omitempty"`
	// Restore is nil if the cubelet cannot transfer saved state.
	Restore *Restore `json:",omitempty"`
	Machine Machine  `json:",omitempty"`
	GPU     GPU      `json:",omitzero"`

	// These are not read. A master of 0.6.0 needs them in the stored registration.
	EgressForms, TemplateCache bool `json:",omitempty"`
}

// Status is the content of a cubelet's heartbeat.
type Status struct {
	Ready     bool
	Reason    string // why it is not ready
	Allocated Resources
	Sandboxes int
	Artifacts []string // IDs of complete, verified artifacts
	CPUUtil   float64  // 0..100, of the whole machine
	Usage     Usage
	// CurrentAllocatable is what the host offers now. If it is nil, the registered value applies.
	CurrentAllocatable *Resources `json:"Room"` // the stored key
	// QuotaRevision is the revision of the quota that the host has applied, or 0.
	QuotaRevision int64

	Sleepers Sleepers `json:",omitzero"`
	Disk     string   `json:",omitempty"` // see diskspace.ID; empty if unknown
}

// Usage contains a host's measurements, as opposed to its allocations.
type Usage struct {
	CPUType      string
	CPULoad      float64 // load average
	MemUsedBytes int64   // of Capacity.MemBytes
	DataDisk     float64 // 0..100, each disk
	StorageDisk  float64
	SysDisk      float64
	Creating     int64 // creates in flight, as counted by the host
	CreateLimit  int64 // maximum concurrent creates; 0: the configured limit
	MaxSandboxes int64 // 0: the configured limit
	// Revision increases whenever the host admits or releases a sandbox. It orders reports regardless of
	// their arrival. It is 0 if the host does not report one.
	Revision int64
	// The times when the host took the measurements, when they arrived, and when the registration was read.
	// A zero time defaults to HeartbeatAt.
	MetricAt, LocalMetricAt, MetadataAt time.Time
}

// Record is the master's state for one host. HeartbeatAt uses the database's clock.
type Record struct {
	Registration
	Status
	Cordoned     bool
	HeartbeatAt  time.Time
	RegisteredAt time.Time
	Settings     Settings
}

// Health indicates whether a host can accept sandboxes.
type Health string

// Unknown does not mean dead: missed heartbeats do not prove that a host has failed.
const (
	Healthy  Health = "healthy"
	NotReady Health = "not_ready"
	Cordoned Health = "cordoned"
	Unknown  Health = "unknown"
)

// ReasonUnreported is why a host is not ready between its registration and its first heartbeat.
const ReasonUnreported = "registered, but has not reported yet"

// HealthOf returns the health of f at now. A host with missed heartbeats for longer than
// staleAfter (the heartbeat timeout) is Unknown, whatever it last reported.
func HealthOf(f Record, now time.Time, staleAfter time.Duration) Health {
	switch {
	case now.Sub(f.HeartbeatAt) > staleAfter:
		return Unknown
	case !f.Ready:
		return NotReady
	case f.Cordoned:
		return Cordoned
	}
	return Healthy
}
