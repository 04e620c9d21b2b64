package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
)

// Host is a machine that runs sandboxes.
type Host struct {
	NodeID         string            `json:"node_id"`                   // the host's ID
	HostIP         string            `json:"host_ip"`                   // the host's IP address
	GRPCPort       int               `json:"grpc_port"`                 // the port of the host's cubelet
	InstanceType   string            `json:"instance_type"`             // the host type, such as "cubebox"
	Drivers        []string          `json:"drivers,omitempty"`         // runtimes that the host offers
	DefaultDriver  string            `json:"default_driver,omitempty"`  // for sandboxes that specify none
	Zone           string            `json:"zone,omitempty"`            // the host's zone, from cubelet.zone
	ClusterLabel   string            `json:"cluster_label,omitempty"`   // the host's cluster, from cubelet.cluster_label
	Labels         map[string]string `json:"labels,omitempty"`          // all labels, for use in affinity rules
	OperatorLabels map[string]string `json:"operator_labels,omitempty"` // the subset of Labels that operators set
	Version        string            `json:"version,omitempty"`         // the cubelet's release
	Health         string            `json:"health"`                    // healthy, not_ready, cordoned, or unknown without recent heartbeats
	Reason         string            `json:"reason,omitempty"`          // why it is not healthy
	Cordoned       bool              `json:"cordoned"`                  // it gets no new sandboxes or templates
	Drain          *HostDrain        `json:"drain,omitempty"`           // progress of a drain, if there is one
	Capacity       Resources         `json:"capacity"`                  // the machine's resources
	Allocatable    Resources         `json:"allocatable"`               // total offered to sandboxes
	Allocated      Resources         `json:"allocated"`                 // what its sandboxes have reserved
	Sandboxes      int               `json:"sandboxes"`                 // number of its sandboxes
	Quarantined    int               `json:"quarantined,omitempty"`     // number of sandboxes, snapshots and volumes that it has and the database lacks
	Warnings       []string          `json:"warnings,omitempty"`        // what needs an operator, with the remedy
	Artifacts      []string          `json:"local_templates,omitempty"` // IDs of the artifacts on the host
	CPUUtil        float64           `json:"cpu_util"`                  // CPU use of the whole machine, in percent
	Usage          HostUsage         `json:"usage"`                     // measured load
	Revision       int64             `json:"revision,omitempty"`        // the host's counter in its latest report
	Quota          *HostQuotaState   `json:"quota,omitempty"`           // the operator's override of its capacity
	RegisteredAt   string            `json:"registered_at,omitempty"`   // when it last registered
	HeartbeatAt    string            `json:"heartbeat_at,omitempty"`    // time of its latest heartbeat

	// RunscCapabilities are the capabilities that sandboxes may add under the runsc driver.
	RunscCapabilities   []string `json:"runsc_capabilities,omitempty"`
	MicroVMCapabilities []string `json:"microvm_capabilities,omitempty"` // the capabilities that sandboxes may add under the microvm driver

	// WakeRoomBytes is the free disk space that creates leave, so that the largest paused sandbox can resume.
	WakeRoomBytes int64 `json:"wake_room_bytes,omitempty"`

	GPUModel  string `json:"gpu_model,omitempty"`  // the model of its cards, such as "NVIDIA H200", if it has any
	GPUDriver string `json:"gpu_driver,omitempty"` // the version of NVIDIA's driver for them
}

// Resources is an amount of a host's capacity.
type Resources struct {
	MilliCPU  int64 `json:"milli_cpu"`      // thousandths of a core
	MemBytes  int64 `json:"mem_bytes"`      // memory in bytes
	DiskBytes int64 `json:"disk_bytes"`     // disk space in bytes
	Slots     int64 `json:"slots"`          // number of sandboxes
	GPUs      int64 `json:"gpus,omitempty"` // number of whole cards
}

// HostUsage holds a host's measured load. Disk usage is in percent.
type HostUsage struct {
	CPUType      string  `json:"cpu_type,omitempty"`     // the processor's type
	CPULoad      float64 `json:"cpu_load_usage"`         // runnable tasks
	MemUsedMiB   int64   `json:"mem_load_mb_usage"`      // memory in use on the whole machine, in MiB
	DataDisk     float64 `json:"data_disk_usage_per"`    // percent used of the data directory's disk
	StorageDisk  float64 `json:"storage_disk_usage_per"` // percent used of the disk of artifacts and writable layers
	SysDisk      float64 `json:"sys_disk_usage_per"`     // percent used of the root file system
	Creating     int64   `json:"realtime_create_num"`    // creates in progress
	CreateLimit  int64   `json:"create_concurrent_num"`  // maximum concurrent creates; 0 means no limit
	MaxSandboxes int64   `json:"max_mvm_num"`            // maximum number of sandboxes; 0 means the configured limit
}

// HostListResponse contains all hosts.
type HostListResponse struct {
	Envelope `schema:"HostListAnswer"`
	Data     []Host `json:"data"`            // the hosts, ordered by ID
	Next     string `json:"next,omitempty"`  // cursor of the next page; empty on the last
	Total    *int   `json:"total,omitempty"` // number of the hosts that match, on all pages
}

// HostResponse contains one host.
type HostResponse struct {
	Envelope `schema:"HostAnswer"`
	Data     *Host `json:"data,omitempty"` // the host
}

func hostPath(id string) string { return "/internal/meta/nodes/" + url.PathEscape(id) }

func (c *Client) callForHost(ctx context.Context, method, path string, in any) (*Host, error) {
	resp, err := callFor[HostResponse](ctx, c, method, path, in)
	return resp.Data, err
}

// ListHosts returns all hosts.
func (c *Client) ListHosts(ctx context.Context) ([]Host, error) {
	resp, err := callFor[HostListResponse](ctx, c, http.MethodGet, "/internal/meta/nodes", nil)
	return resp.Data, err
}

// HostQuery filters and pages a list of hosts. Zero fields do neither.
type HostQuery struct {
	Search string // part of the ID, address, zone, cluster, instance type or a label, in any case
	Health string // values of Host.Health, separated by commas
	Limit  int
	Cursor string // Next of the previous page
}

// ListHostsPage returns the hosts that match q, ordered by ID.
func (c *Client) ListHostsPage(ctx context.Context, q HostQuery) (HostListResponse, error) {
	params := query{}.set("q", q.Search).set("health", q.Health).set("cursor", q.Cursor).limit(q.Limit)
	return callFor[HostListResponse](ctx, c, http.MethodGet, params.on("/internal/meta/nodes"), nil)
}

// GetHost returns one host.
func (c *Client) GetHost(ctx context.Context, id string) (*Host, error) {
	return c.callForHost(ctx, http.MethodGet, hostPath(id), nil)
}

// RemoveHost deregisters a host that is cordoned and empty. With force, it
// instead requires that the host has stopped sending heartbeats, and it marks
// whatever is not durable as lost. Otherwise the error code is "state_conflict".
func (c *Client) RemoveHost(ctx context.Context, id string, force bool) error {
	return c.call(ctx, http.MethodDelete, query{}.flag("force", force).on(hostPath(id)), nil, nil)
}

// CordonHost stops the placement of new sandboxes and templates on a host.
func (c *Client) CordonHost(ctx context.Context, id string) (*Host, error) {
	return c.callForHost(ctx, http.MethodPut, hostPath(id)+"/isolation", nil)
}

// UncordonHost allows placement on a host again and cancels any drain.
func (c *Client) UncordonHost(ctx context.Context, id string) (*Host, error) {
	return c.callForHost(ctx, http.MethodDelete, hostPath(id)+"/isolation", nil)
}

// HostLabelsRequest sets and removes operator labels of a host.
type HostLabelsRequest struct {
	RequestID string            `json:"requestID"`        // returned in the response, to identify the request
	Set       map[string]string `json:"set,omitempty"`    // labels to add or replace
	Remove    []string          `json:"remove,omitempty"` // keys of the labels to remove
}

// LabelHost changes the operator labels of a host.
func (c *Client) LabelHost(ctx context.Context, id string, r HostLabelsRequest) (*Host, error) {
	return c.callForHost(ctx, http.MethodPut, hostPath(id)+"/labels", r)
}

// HostQuota overrides the resources that a host offers to sandboxes. For an unset
// field, the host uses its own value.
type HostQuota struct {
	Revision    int64  `json:"revision" schema:"Quota"`         // increases with each change; 0 if no quota was ever set
	MilliCPU    *int64 `json:"milli_cpu,omitempty"`             // CPU in thousandths of a core
	MemBytes    *int64 `json:"mem_bytes,omitempty"`             // memory in bytes
	DiskBytes   *int64 `json:"disk_bytes,omitempty"`            // disk space in bytes
	Slots       *int64 `json:"slots,omitempty"`                 // number of sandboxes
	CreateLimit *int64 `json:"create_concurrent_num,omitempty"` // maximum concurrent creates; 0 means no limit
}

// HostQuotaState is a host's desired quota and the revision that the host has applied.
type HostQuotaState struct {
	Desired         HostQuota `json:"desired"`          // the quota that the operator set
	AppliedRevision int64     `json:"applied_revision"` // the revision that the host uses
	Drift           bool      `json:"drift"`            // the host has not applied the desired quota yet
}

// HostQuotaRequest replaces the quota of a host. For an unset field, the host uses
// its own value.
type HostQuotaRequest struct {
	RequestID string `json:"requestID"` // returned in the response, to identify the request
	// ExpectedRevision must be the revision of the current quota, or 0 if there is none.
	ExpectedRevision    int64  `json:"expected_revision"`
	MilliCPU            *int64 `json:"milli_cpu,omitempty"`             // CPU in thousandths of a core
	MemBytes            *int64 `json:"mem_bytes,omitempty"`             // memory in bytes
	DiskBytes           *int64 `json:"disk_bytes,omitempty"`            // disk space in bytes
	Slots               *int64 `json:"slots,omitempty"`                 // number of sandboxes
	CreateConcurrentNum *int64 `json:"create_concurrent_num,omitempty"` // maximum concurrent creates; 0 means no limit
}

// SetHostQuota replaces the quota of a host. After a concurrent change, the error
// code is "version_conflict".
func (c *Client) SetHostQuota(ctx context.Context, id string, r HostQuotaRequest) (*Host, error) {
	return c.callForHost(ctx, http.MethodPut, hostPath(id)+"/quota", r)
}

// HostDrainRequest drains a host.
type HostDrainRequest struct {
	RequestID       string `json:"requestID"`                  // returned in the response, to identify the request
	DeadlineSeconds int64  `json:"deadline_seconds,omitempty"` // time for sandboxes to end; 0 means no deadline, or immediately with Force
	Force           bool   `json:"force,omitempty"`            // terminate the sandboxes that remain at the deadline
	// Move moves sandboxes, snapshots and volumes to other hosts. Running sandboxes are paused for
	// the move and then resumed. It excludes Force.
	Move bool `json:"move,omitempty"`
}

// HostDrain is the progress of a drain.
type HostDrain struct {
	NodeID      string   `json:"node_id"`               // the host's ID
	State       string   `json:"state,omitempty"`       // "draining", "ending", "overdue" or "drained"; empty without a drain
	RequestedAt string   `json:"asked_at,omitempty"`    // when the drain was requested
	DeadlineAt  string   `json:"deadline_at,omitempty"` // the deadline, if it has one
	Force       bool     `json:"force,omitempty"`       // sandboxes that remain at the deadline are deleted
	Remaining   int      `json:"sandboxes_left"`        // number of sandboxes on the host
	Sandboxes   []string `json:"sandboxes,omitempty"`   // IDs of some of the remaining sandboxes
	// A host is drained only when it has none of these either. A drain never deletes them.
	Snapshots   int `json:"snapshots_left,omitempty"`   // number of snapshots on the host
	Volumes     int `json:"volumes_left,omitempty"`     // number of volumes on the host
	Quarantined int `json:"quarantined_left,omitempty"` // number of quarantined items on the host
	// Stranded is the number of sandboxes that are only in the object store, and that this host can resume but no host
	// without a drain can. The host is not drained while there are any, and no drain deletes them.
	Stranded          int        `json:"stranded_left,omitempty"`
	StrandedSandboxes []HostItem `json:"stranded,omitempty"` // up to 100 of those sandboxes, each with the reason
	// Deletes lists, in the response that starts a forced drain, what it deletes at the deadline.
	Deletes []HostItem `json:"deletes,omitempty"`
	// Move is nil unless the drain moves the host's contents.
	Move *HostMove `json:"move,omitempty"`
}

// HostMove is the progress of a drain that moves a host's contents.
type HostMove struct {
	Total   int `json:"total"`   // sandboxes, snapshots and volumes at the start of the drain
	Pending int `json:"pending"` // those that are moving, or waiting for their turn
	// Blocked lists up to 100 items that cannot move now. They stay usable, and the drain retries them.
	Blocked []HostItem `json:"blocked,omitempty"`
	// NotResumed lists up to 100 sandboxes that the drain paused and failed to resume.
	NotResumed []HostItem `json:"not_resumed,omitempty"`
}

// Left describes what remains on the host, such as "2 sandboxes, 3 volumes left".
func (d *HostDrain) Left() string {
	text := fmt.Sprintf("%d sandboxes", d.Remaining)
	kinds := []string{"snapshots", "volumes", "quarantined", "stored sandboxes that no other host can resume"}
	for i, n := range []int{d.Snapshots, d.Volumes, d.Quarantined, d.Stranded} {
		if n > 0 {
			text += fmt.Sprintf(", %d %s", n, kinds[i])
		}
	}
	return text + " left"
}

// HostDrainResponse contains the progress of a drain.
type HostDrainResponse struct {
	Envelope `schema:"HostDrainAnswer"`
	Data     *HostDrain `json:"data,omitempty"` // the drain
}

// DrainHost cordons a host and starts to drain it. It does not wait for the drain.
func (c *Client) DrainHost(ctx context.Context, id string, r HostDrainRequest) (*HostDrain, error) {
	resp, err := callFor[HostDrainResponse](ctx, c, http.MethodPut, hostPath(id)+"/drain", r)
	return resp.Data, err
}

// GetHostDrain returns the progress of a host's drain.
func (c *Client) GetHostDrain(ctx context.Context, id string) (*HostDrain, error) {
	resp, err := callFor[HostDrainResponse](ctx, c, http.MethodGet, hostPath(id)+"/drain", nil)
	return resp.Data, err
}
