package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
)

// Host is a machine that runs sandboxes.
type Host struct {
	NodeID         string            `json:"node_id"`
	HostIP         string            `json:"host_ip"`
	GRPCPort       int               `json:"grpc_port"`
	InstanceType   string            `json:"instance_type"`
	Drivers        []string          `json:"drivers,omitempty"`        // runtimes that the host offers
	DefaultDriver  string            `json:"default_driver,omitempty"` // for sandboxes that specify none
	Zone           string            `json:"zone,omitempty"`
	ClusterLabel   string            `json:"cluster_label,omitempty"`
	Labels         map[string]string `json:"labels,omitempty"`
	OperatorLabels map[string]string `json:"operator_labels,omitempty"` // the subset of Labels that operators set
	Version        string            `json:"version,omitempty"`
	Health         string            `json:"health"`
	Reason         string            `json:"reason,omitempty"`
	Cordoned       bool              `json:"cordoned"`
	Drain          *HostDrain        `json:"drain,omitempty"`
	Capacity       Resources         `json:"capacity"`    // of the machine
	Allocatable    Resources         `json:"allocatable"` // total offered to sandboxes
	Allocated      Resources         `json:"allocated"`
	Sandboxes      int               `json:"sandboxes"`
	Quarantined    int               `json:"quarantined,omitempty"`     // see ListQuarantined
	Warnings       []string          `json:"warnings,omitempty"`        // what needs an operator, with the remedy
	Artifacts      []string          `json:"local_templates,omitempty"` // IDs of the artifacts on the host
	CPUUtil        float64           `json:"cpu_util"`
	Usage          HostUsage         `json:"usage"`
	Revision       int64             `json:"revision,omitempty"`
	Quota          *HostQuotaState   `json:"quota,omitempty"`
	RegisteredAt   string            `json:"registered_at,omitempty"`
	HeartbeatAt    string            `json:"heartbeat_at,omitempty"`

	// RunscCapabilities are the capabilities that sandboxes may add under the runsc driver.
	RunscCapabilities []string `json:"runsc_capabilities,omitempty"`
	// MicroVMCapabilities are those under the microvm driver.
	MicroVMCapabilities []string `json:"microvm_capabilities,omitempty"`
}

// Resources is an amount of a host's capacity.
type Resources struct {
	MilliCPU  int64 `json:"milli_cpu"` // thousandths of a core
	MemBytes  int64 `json:"mem_bytes"`
	DiskBytes int64 `json:"disk_bytes"`
	Slots     int64 `json:"slots"` // number of sandboxes
}

// HostUsage holds a host's measured load. Disk usage is in percent.
type HostUsage struct {
	CPUType      string  `json:"cpu_type,omitempty"`
	CPULoad      float64 `json:"cpu_load_usage"`    // runnable tasks
	MemUsedMiB   int64   `json:"mem_load_mb_usage"` // of the whole machine
	DataDisk     float64 `json:"data_disk_usage_per"`
	StorageDisk  float64 `json:"storage_disk_usage_per"` // the disk of artifacts and writable layers
	SysDisk      float64 `json:"sys_disk_usage_per"`
	Creating     int64   `json:"realtime_create_num"`   // creates in progress
	CreateLimit  int64   `json:"create_concurrent_num"` // maximum concurrent creates; 0 means no limit
	MaxSandboxes int64   `json:"max_mvm_num"`           // 0 means the configured limit
}

// HostListResponse contains all hosts.
type HostListResponse struct {
	Envelope `schema:"HostListAnswer"`
	Data     []Host `json:"data"`
	Next     string `json:"next,omitempty"`  // cursor of the next page; empty on the last
	Total    *int   `json:"total,omitempty"` // of the hosts that match, on all pages
}

// HostResponse contains one host.
type HostResponse struct {
	Envelope `schema:"HostAnswer"`
	Data     *Host `json:"data,omitempty"`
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
	RequestID string            `json:"requestID"`
	Set       map[string]string `json:"set,omitempty"`
	Remove    []string          `json:"remove,omitempty"`
}

// LabelHost changes the operator labels of a host.
func (c *Client) LabelHost(ctx context.Context, id string, r HostLabelsRequest) (*Host, error) {
	return c.callForHost(ctx, http.MethodPut, hostPath(id)+"/labels", r)
}

// HostQuota overrides the resources that a host offers to sandboxes. For a nil
// field, the host uses its own value.
type HostQuota struct {
	Revision    int64  `json:"revision" schema:"Quota"` // 0 if no quota was ever set
	MilliCPU    *int64 `json:"milli_cpu,omitempty"`
	MemBytes    *int64 `json:"mem_bytes,omitempty"`
	DiskBytes   *int64 `json:"disk_bytes,omitempty"`
	Slots       *int64 `json:"slots,omitempty"`
	CreateLimit *int64 `json:"create_concurrent_num,omitempty"` // maximum concurrent creates; 0 means no limit
}

// HostQuotaState is a host's desired quota and the revision that the host has applied.
type HostQuotaState struct {
	Desired         HostQuota `json:"desired"`
	AppliedRevision int64     `json:"applied_revision"`
	Drift           bool      `json:"drift"` // the host has not applied the desired quota yet
}

// HostQuotaRequest replaces the quota of a host. For a nil field, the host uses
// its own value.
type HostQuotaRequest struct {
	RequestID string `json:"requestID"`
	// ExpectedRevision must be the revision of the current quota, or 0 if there is none.
	ExpectedRevision    int64  `json:"expected_revision"`
	MilliCPU            *int64 `json:"milli_cpu,omitempty"`
	MemBytes            *int64 `json:"mem_bytes,omitempty"`
	DiskBytes           *int64 `json:"disk_bytes,omitempty"`
	Slots               *int64 `json:"slots,omitempty"`
	CreateConcurrentNum *int64 `json:"create_concurrent_num,omitempty"` // 0 means no limit
}

// SetHostQuota replaces the quota of a host. After a concurrent change, the error
// code is "version_conflict".
func (c *Client) SetHostQuota(ctx context.Context, id string, r HostQuotaRequest) (*Host, error) {
	return c.callForHost(ctx, http.MethodPut, hostPath(id)+"/quota", r)
}

// HostDrainRequest drains a host.
type HostDrainRequest struct {
	RequestID       string `json:"requestID"`
	DeadlineSeconds int64  `json:"deadline_seconds,omitempty"` // 0 means no deadline, or immediately with Force
	Force           bool   `json:"force,omitempty"`            // terminate the sandboxes that remain at the deadline
	// Move moves sandboxes, snapshots and volumes to other hosts. Running sandboxes are paused for
	// the move and then resumed. It excludes Force.
	Move bool `json:"move,omitempty"`
}

// HostDrain is the progress of a drain.
type HostDrain struct {
	NodeID      string   `json:"node_id"`
	State       string   `json:"state,omitempty"` // "draining", "ending", "overdue" or "drained"; empty without a drain
	RequestedAt string   `json:"asked_at,omitempty"`
	DeadlineAt  string   `json:"deadline_at,omitempty"`
	Force       bool     `json:"force,omitempty"`
	Remaining   int      `json:"sandboxes_left"`
	Sandboxes   []string `json:"sandboxes,omitempty"` // IDs of some of the remaining sandboxes
	// A host is drained only when it has none of these either. A drain never deletes them.
	Snapshots   int `json:"snapshots_left,omitempty"`
	Volumes     int `json:"volumes_left,omitempty"`
	Quarantined int `json:"quarantined_left,omitempty"`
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
	kinds := []string{"snapshots", "volumes", "quarantined"}
	for i, n := range []int{d.Snapshots, d.Volumes, d.Quarantined} {
		if n > 0 {
			text += fmt.Sprintf(", %d %s", n, kinds[i])
		}
	}
	return text + " left"
}

// HostDrainResponse contains the progress of a drain.
type HostDrainResponse struct {
	Envelope `schema:"HostDrainAnswer"`
	Data     *HostDrain `json:"data,omitempty"`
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
