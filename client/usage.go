package client

import (
	"context"
	"net/http"
	"time"
)

// TenantUsage is what a tenant's sandboxes used in a range of time, and what they
// hold now. The seconds count running time, not time spent starting or paused,
// and sizes are those that the sandboxes were created with.
type TenantUsage struct {
	Tenant           string         `json:"tenant"`             // the tenant's name
	SandboxSeconds   float64        `json:"sandbox_seconds"`    // running time of all its sandboxes
	CPUSeconds       float64        `json:"cpu_seconds"`        // cores times seconds
	MemoryGiBSeconds float64        `json:"memory_gib_seconds"` // GiB of memory times seconds
	DiskGiBSeconds   float64        `json:"disk_gib_seconds"`   // GiB of writable layers times seconds, without volumes
	Current          TenantHoldings `json:"current"`            // what it holds now
	Quota            TenantQuota    `json:"quota"`              // its limits
}

// TenantHoldings are what counts against a [TenantQuota].
type TenantHoldings struct {
	Sandboxes    int64 `json:"sandboxes"`      // number of sandboxes, including paused ones
	CPUMillis    int64 `json:"cpu_millis"`     // thousandths of a core, of the sandboxes that are not paused
	MemoryBytes  int64 `json:"memory_bytes"`   // memory of the sandboxes that are not paused
	DiskBytes    int64 `json:"disk_bytes"`     // size of all writable layers, snapshots and volumes
	StorageBytes int64 `json:"storage_bytes"`  // size of templates, durable state, uploads and Revisions
	GPUs         int64 `json:"gpus,omitempty"` // cards of the sandboxes that are not paused
}

// TenantUsageQuery selects a usage report. The zero value covers the last 30 days
// of every tenant that the key can see.
type TenantUsageQuery struct {
	Tenant string    // name or ID
	From   time.Time // inclusive; zero means 30 days before To
	To     time.Time // exclusive; zero means now
}

// TenantUsageResponse contains a usage report, ordered by tenant.
type TenantUsageResponse struct {
	Envelope
	From string        `json:"from"` // start of the range, inclusive
	To   string        `json:"to"`   // end of the range, exclusive; never later than the time of the report
	Data []TenantUsage `json:"data"` // one entry for each tenant
}

// GetTenantUsage returns a usage report. Only an operator key sees other tenants
// than its own. Reports of adjacent ranges add up.
func (c *Client) GetTenantUsage(ctx context.Context, q TenantUsageQuery) (TenantUsageResponse, error) {
	params := query{}.set("tenant", q.Tenant).time("from", q.From).time("to", q.To)
	return callFor[TenantUsageResponse](ctx, c, http.MethodGet, params.on("/cube/usage"), nil)
}
