package client

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Values of [Sandbox.Status].
const (
	SandboxAllocating  = "ALLOCATING"
	SandboxStarting    = "STARTING"
	SandboxRunning     = "RUNNING"
	SandboxPausing     = "PAUSING"
	SandboxPaused      = "PAUSED"
	SandboxResuming    = "RESUMING"
	SandboxRollingBack = "ROLLING_BACK"
	SandboxTerminating = "TERMINATING"
	SandboxTerminated  = "TERMINATED"
)

// Sandbox is an isolated environment that runs on one host.
type Sandbox struct {
	SandboxID  string            `json:"sandbox_id"`                    // the sandbox's ID
	Name       string            `json:"name,omitempty"`                // its name, if it was created with one; another sandbox may have it once this one terminates
	Tenant     string            `json:"tenant,omitempty"`              // name of its owner
	Status     string            `json:"status"`                        // ALLOCATING, STARTING, RUNNING, PAUSING, PAUSED, RESUMING, ROLLING_BACK, TERMINATING or TERMINATED
	HostID     string            `json:"host_id,omitempty"`             // the host's ID
	TemplateID string            `json:"template_id"`                   // the template's ID
	SandboxIP  string            `json:"sandbox_ip,omitempty"`          // the sandbox's IP address, reachable only from its host
	MilliCPU   int64             `json:"milli_cpu"`                     // CPU in thousandths of a core
	MemBytes   int64             `json:"mem_bytes"`                     // memory in bytes
	DiskBytes  int64             `json:"disk_bytes"`                    // size of the writable layer
	GPUs       int64             `json:"gpus,omitempty"`                // number of cards that it has while it runs
	Labels     map[string]string `json:"labels,omitempty"`              // its labels, by which lists can filter
	Reason     string            `json:"reason,omitempty"`              // why it ended, or why its last pause or resume failed
	CreatedAt  string            `json:"created_at"`                    // when it was created
	EndAt      string            `json:"end_at,omitempty"`              // when the idle timeout expires, or the retention after it, unless there is activity
	Generation int64             `json:"generation"`                    // increases with each pause, resume and rollback
	Timeout    int64             `json:"timeout"`                       // idle timeout in seconds; -1 means none
	OnTimeout  string            `json:"on_timeout,omitempty"`          // what the timeout does: OnTimeoutKill or OnTimeoutPause
	AutoResume bool              `json:"auto_resume,omitempty"`         // a request through the proxy resumes it from any pause, and a command or a file transfer from a pause on timeout
	Driver     string            `json:"driver,omitempty"`              // the runtime: runsc, oci or microvm
	SnapshotID string            `json:"snapshot_id,omitempty"`         // the snapshot it was created from
	Memory     bool              `json:"memory,omitempty"`              // its saved state includes memory
	SavedBytes int64             `json:"kept_bytes,omitempty"`          // size of its saved state while it is paused
	Network    *NetworkConfig    `json:"cube_network_config,omitempty"` // its network policy
	Ports      []int32           `json:"exposed_ports,omitempty"`       // the ports that the proxy may reach; only the guest's, 49983, if it exposes none, and empty if it exposes all
	// Unreachable is set while its host sends no heartbeats. Status is then the last
	// known state: the sandbox may still run, and continues if the host returns.
	Unreachable bool `json:"unreachable,omitempty"`
	// Phase refines Status with why the sandbox has it: starting, running, rolling_back, idling, idle, idle_moving, waking,
	// moving, pausing, paused, timed_out, crashed, damaged, stored, resuming, terminating or terminated. Later releases may add values.
	Phase string `json:"phase,omitempty"`
	// Moving is set while a drain has paused the sandbox to resume it on another host.
	Moving bool `json:"moving,omitempty"`
	// Evicted is set while a paused sandbox is only in the object store, because its host needed the disk space.
	Evicted bool `json:"evicted,omitempty"`
	// IdlePauseMS is the value from its create, or 0 if it has no idle pause.
	IdlePauseMS int64 `json:"idle_pause_ms,omitempty"`
	// Throwaway is set if its files need not last, so that a crash ends it.
	Throwaway bool `json:"throwaway,omitempty"`
	// Idle is set from the start of an idle pause until the sandbox runs again. Any use
	// wakes it, and its timeout keeps running.
	Idle bool `json:"idle,omitempty"`
	// NamedVolumes are the volumes that it was created with.
	NamedVolumes []NamedVolumeMount `json:"named_volumes,omitempty"`
	AccessToken  string             `json:"envd_access_token,omitempty"`    // authenticates to the guest API; returned by a create, and otherwise only on request
	TrafficToken string             `json:"traffic_access_token,omitempty"` // authenticates to the proxy; returned like AccessToken
	ShmBytes     int64              `json:"shm_bytes,omitempty"`            // size of /dev/shm; set only when one sandbox is inspected
	StartExit    *StartExit         `json:"start_exit,omitempty"`           // how the start command exited, if it has; set only when one sandbox is inspected
	E2B          *E2BOptions        `json:"e2b,omitempty"`                  // the E2B options of its create; set only when one sandbox is inspected
	Annotations  map[string]string  `json:"annotations,omitempty"`          // those of its create; set only when one sandbox is inspected with its tokens
	// Durable describes its copy in the object store. It is nil if there is none.
	Durable *Durability `json:"durable,omitempty"`
}

// Exposes reports whether the proxy may reach a port of the sandbox.
func (s *Sandbox) Exposes(port int32) bool {
	return len(s.Ports) == 0 || slices.Contains(s.Ports, port)
}

// StartExit is the result of a sandbox's start command.
type StartExit struct {
	Code    int    `json:"exit_code"`          // the exit code; -1 if it is unknown
	Signal  string `json:"signal,omitempty"`   // name of the signal that terminated the command, if any
	EndedAt string `json:"ended_at,omitempty"` // when it exited
}

// SandboxResponse contains one sandbox.
type SandboxResponse struct {
	Envelope  `schema:"SandboxAnswer"`
	SandboxID string `json:"sandbox_id,omitempty"` // the sandbox's ID
	SandboxIP string `json:"sandbox_ip,omitempty"` // the sandbox's IP address, reachable only from its host
	HostID    string `json:"host_id,omitempty"`    // the host's ID
	HostIP    string `json:"host_ip,omitempty"`    // the host's IP address
	// ExtInfo holds the duration of each step of a create in milliseconds, and
	// the total under "cube-e2e".
	ExtInfo map[string]string `json:"ext_info,omitempty"`
	Sandbox *Sandbox          `json:"sandbox,omitempty"` // the sandbox's current state
	// Reused is set if a create with reuse returned a sandbox that it did not create.
	Reused bool `json:"reused,omitempty"`
}

func (c *Client) callForSandbox(ctx context.Context, method, path string, in any) (*Sandbox, error) {
	resp, err := callFor[SandboxResponse](ctx, c, method, path, in)
	return resp.Sandbox, err
}

// GetSandbox returns the current state of a sandbox.
func (c *Client) GetSandbox(ctx context.Context, id string) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodGet, query{"sandbox_id": {id}}.on("/cube/sandbox/info"), nil)
}

// GetSandboxWithTokens is [Client.GetSandbox] with the sandbox's AccessToken and
// TrafficToken. A read-only key gets neither.
func (c *Client) GetSandboxWithTokens(ctx context.Context, id string) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodGet, query{"sandbox_id": {id}, "tokens": {"true"}}.on("/cube/sandbox/info"), nil)
}

// SandboxQuery filters a list of sandboxes. The zero value matches all that have
// not terminated.
type SandboxQuery struct {
	All        bool     // include terminated sandboxes
	States     []string // values of Sandbox.Status
	Tenant     string   // name or ID; for operator keys, which otherwise list all tenants
	HostID     string
	TemplateID string
	Labels     map[string]string // all must match
	Limit      int               // page size; 0 lets the server choose
	Cursor     string            // Next of the previous page

	CreatedSince time.Time // inclusive
	OldestFirst  bool      // the default is newest first

	Search string // part of the ID, the name, the host, a label, or the template's ID or alias, in any case
	Count  bool   // ask for Total

	IdleAsRunning bool // for States, an idle sandbox counts as running
}

// SandboxListResponse contains a page of sandboxes.
type SandboxListResponse struct {
	Envelope `schema:"SandboxListAnswer"`
	Data     []Sandbox `json:"data"` // the sandboxes, newest first
	// Partial lists unresponsive hosts, whose sandboxes appear in their last known state.
	Partial []string `json:"partial,omitempty"`
	Next    string   `json:"next,omitempty"`  // cursor of the next page; empty on the last
	Total   *int64   `json:"total,omitempty"` // number of the sandboxes that match, on all pages; only if asked for
}

// ListSandboxes returns all sandboxes that match q. Those on unresponsive hosts
// appear in their last known state; [Client.ListSandboxesPage] reports such hosts.
func (c *Client) ListSandboxes(ctx context.Context, q SandboxQuery) ([]Sandbox, error) {
	return allPages(q.Cursor, func(cursor string) ([]Sandbox, string, error) {
		q.Cursor = cursor
		page, err := c.ListSandboxesPage(ctx, q)
		return page.Data, page.Next, err
	})
}

// ListSandboxesPage returns one page of sandboxes. Its cursor stays valid while
// sandboxes are created and deleted.
func (c *Client) ListSandboxesPage(ctx context.Context, q SandboxQuery) (SandboxListResponse, error) {
	params := query{"state": q.States}.set("tenant", q.Tenant).set("host_id", q.HostID).set("template_id", q.TemplateID).set("cursor", q.Cursor).limit(max(q.Limit, 0))
	params.set("q", q.Search).flag("all", q.All).flag("count", q.Count).flag("idle_as_running", q.IdleAsRunning).time("created_since", q.CreatedSince)
	if q.OldestFirst {
		params.set("order", "asc")
	}
	for key, value := range q.Labels {
		params["label"] = append(params["label"], key+"="+value)
	}
	return callFor[SandboxListResponse](ctx, c, http.MethodGet, params.on("/cube/sandbox/list"), nil)
}

// SandboxDeleteRequest deletes a sandbox.
type SandboxDeleteRequest struct {
	RequestID string `json:"requestID"`                 // returned in the response, to identify the request
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
}

// DeleteSandbox terminates a sandbox in any state and waits until it is removed.
// "host_unreachable" means that the delete was accepted but is not confirmed: the
// sandbox no longer counts against the quota, and stays TERMINATING, with its
// volumes, until its host confirms or is removed.
func (c *Client) DeleteSandbox(ctx context.Context, id string) error {
	return c.remove(ctx, "/cube/sandbox", SandboxDeleteRequest{SandboxID: id}, fault.SandboxNotFound)
}

// SandboxRevokeRequest revokes the request ID of a create.
type SandboxRevokeRequest struct {
	RequestID       string `json:"requestID"`                        // returned in the response, to identify the request
	CreateRequestID string `json:"create_request_id" api:"required"` // the request ID of the create or batch, whose sandboxes are deleted
}

// DeleteSandboxByRequestID revokes the RequestID of a create or a batch for good,
// whether or not that request has arrived, and terminates its sandboxes. A later
// create with that ID fails with "request_revoked", as does one in progress.
//
// A nil result means that no sandbox of the request exists or ever will: every
// host that was asked to create one has confirmed its removal. After an error,
// such as "host_unreachable", repeat the call.
func (c *Client) DeleteSandboxByRequestID(ctx context.Context, createRequestID string) error {
	return c.call(ctx, http.MethodPost, "/cube/sandbox/revoke", SandboxRevokeRequest{CreateRequestID: createRequestID}, nil)
}

// SandboxUsage is the current and cumulative resource usage of a sandbox.
type SandboxUsage struct {
	SandboxID      string `json:"sandbox_id" schema:"Usage"` // the sandbox's ID
	At             string `json:"at"`                        // time of the measurement
	CPUMicros      int64  `json:"cpu_us"`                    // CPU time since the sandbox started, in microseconds
	MilliCPULimit  int64  `json:"milli_cpu_limit"`           // CPU limit in thousandths of a core
	MemBytes       int64  `json:"mem_bytes"`                 // memory in use
	MemLimitBytes  int64  `json:"mem_limit_bytes"`           // memory limit
	DiskBytes      int64  `json:"disk_bytes"`                // space used in the writable layer
	DiskLimitBytes int64  `json:"disk_limit_bytes"`          // size of the writable layer
	RxBytes        int64  `json:"rx_bytes"`                  // received over the network
	TxBytes        int64  `json:"tx_bytes"`                  // sent over the network
	Processes      int64  `json:"processes"`                 // number of processes
	OOMKills       int64  `json:"oom_kills"`                 // processes killed at the memory limit
}

// UsageResponse contains the resource usage of sandboxes.
type UsageResponse struct {
	Envelope `schema:"UsageAnswer"`
	Data     []SandboxUsage `json:"data"`              // one entry for each sandbox
	Partial  []string       `json:"partial,omitempty"` // hosts that did not respond
}

// GetSandboxUsage returns the resource usage of the given sandboxes, or of all
// running sandboxes if ids is empty.
func (c *Client) GetSandboxUsage(ctx context.Context, ids ...string) ([]SandboxUsage, error) {
	resp, err := callFor[UsageResponse](ctx, c, http.MethodGet, query{"sandbox_id": ids}.on("/cube/sandbox/metrics"), nil)
	return resp.Data, err
}
