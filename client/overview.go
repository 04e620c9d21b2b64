package client

import (
	"context"
	"net/http"
	"strconv"
	"time"
)

// Stats summarizes the sandboxes that a key can see.
type Stats struct {
	Sandboxes map[string]int64 `json:"sandboxes"` // counts by status, except TERMINATED
	// Used sums the sizes of those sandboxes. Paused ones use no CPU or memory.
	Used  Amounts     `json:"used"`
	Quota Amounts     `json:"quota"`           // quota of the key's tenant; 0 means no limit
	Fleet *FleetStats `json:"fleet,omitempty"` // the hosts; only for operator keys

	Creates     CreateStats     `json:"creates"`      // totals of the whole series
	StepSeconds int64           `json:"step_seconds"` // length of each step of Series
	Series      []CreateStep    `json:"series"`       // creates in each step, oldest first; the last is still in progress
	Failures    []CreateFailure `json:"failures"`     // the newest ten failed creates
}

// Amounts are a number of sandboxes and their resources.
type Amounts struct {
	Sandboxes int64 `json:"sandboxes"`      // number of sandboxes
	MilliCPU  int64 `json:"milli_cpu"`      // CPU in thousandths of a core
	MemBytes  int64 `json:"mem_bytes"`      // memory in bytes
	DiskBytes int64 `json:"disk_bytes"`     // disk space in bytes
	GPUs      int64 `json:"gpus,omitempty"` // number of whole cards
}

// FleetStats sums the hosts. The amounts omit hosts that have stopped reporting.
type FleetStats struct {
	Hosts        int     `json:"hosts"`         // number of registered hosts
	HealthyHosts int     `json:"healthy_hosts"` // number of healthy hosts
	Allocatable  Amounts `json:"allocatable"`   // total offered to sandboxes
	Allocated    Amounts `json:"allocated"`     // what sandboxes have reserved
}

// CreateStats describes the creates that started in some period. The percentiles are those of the
// successful ones, or 0 if there are none.
type CreateStats struct {
	Created int64 `json:"created"` // number of creates, including those that failed or are in progress
	Failed  int64 `json:"failed"`  // number of failed creates
	P50MS   int64 `json:"p50_ms"`  // median time until a sandbox runs
	P95MS   int64 `json:"p95_ms"`  // 95th percentile of the time until a sandbox runs
}

// CreateStep describes the creates of the step that starts at At.
type CreateStep struct {
	At string `json:"at"` // start of the step
	CreateStats
}

// CreateFailure is a create that failed.
type CreateFailure struct {
	SandboxID  string `json:"sandbox_id"`  // the sandbox's ID
	TemplateID string `json:"template_id"` // the template's ID
	At         string `json:"at"`          // time of the create
	Reason     string `json:"reason"`      // why it failed
}

// StatsResponse contains statistics.
type StatsResponse struct {
	Envelope
	Stats Stats `json:"stats"` // the statistics
}

// GetStats returns current totals, and the creates of a window that ends now. The window is a minute
// to a day long; 0 means an hour.
func (c *Client) GetStats(ctx context.Context, window time.Duration) (Stats, error) {
	params := query{}
	if window != 0 {
		params.set("window", strconv.FormatInt(int64(window/time.Second), 10))
	}
	resp, err := callFor[StatsResponse](ctx, c, http.MethodGet, params.on("/cube/stats"), nil)
	return resp.Stats, err
}

// LookupMatch is an object that has a given ID or name.
type LookupMatch struct {
	Kind     string `json:"kind" enum:"sandbox,template,job,snapshot,volume,host,tenant,key"` // the object's type
	ID       string `json:"id"`                                                               // its ID, or for a volume its name
	Name     string `json:"name,omitempty"`                                                   // its name or alias, if it has one
	ParentID string `json:"parent_id,omitempty"`                                              // a job's template, or a snapshot's sandbox
}

// LookupResponse contains the matches of a lookup.
type LookupResponse struct {
	Envelope
	Data []LookupMatch `json:"data"` // the matches that the key can see
}

// Lookup returns the objects of any kind whose ID or name is exactly text. Finding none is not an error.
func (c *Client) Lookup(ctx context.Context, text string) ([]LookupMatch, error) {
	resp, err := callFor[LookupResponse](ctx, c, http.MethodGet, query{}.set("q", text).on("/cube/lookup"), nil)
	return resp.Data, err
}
