package client

import (
	"context"
	"net/http"
	"slices"
	"strings"
)

// OwnTenant, as the argument of [WithTenant], names the tenant of the key.
const OwnTenant = "."

// WithTenant makes an operator key act as a member of the tenant with the given
// name or ID: it sees that tenant's objects, and what it creates is the tenant's
// and counts against its quota. Other keys may name only their own tenant.
func WithTenant(tenant string) Option {
	return func(c *Client) { c.caller.Tenant = tenant }
}

// Tenant owns keys, templates, sandboxes, snapshots, volumes and Projects.
type Tenant struct {
	ID        string       `json:"id"`                   // the tenant's ID
	Name      string       `json:"name"`                 // the slug of the Workspace API
	Operator  bool         `json:"operator,omitempty"`   // the operator's tenant, whose settings are fixed
	Grants    TenantGrants `json:"grants"`               // its rights
	Quota     TenantQuota  `json:"quota"`                // its limits
	CreatedAt string       `json:"created_at,omitempty"` // when it was created
}

// TenantGrants are the rights that the operator gives a tenant. A host's own
// allow-lists still apply.
type TenantGrants struct {
	Sandboxes    bool `json:"sandboxes"`     // use sandboxes, templates, snapshots and volumes
	Hosts        bool `json:"hosts"`         // choose hosts by name or label
	Drivers      bool `json:"drivers"`       // choose a driver other than the default
	HostMounts   bool `json:"host_mounts"`   // mount host directories
	Capabilities bool `json:"capabilities"`  // add capabilities
	RunTemplates bool `json:"run_templates"` // start runs from any template of the operator's tenant

	PrivateNetworks bool `json:"private_networks"` // allow private addresses in a network policy
	GPUs            bool `json:"gpus,omitempty"`   // give sandboxes GPUs, whose calls reach the host's driver
}

// TenantQuota limits what a tenant uses at one time. Zero means no limit.
type TenantQuota struct {
	Sandboxes        int64 `json:"sandboxes"`          // number of sandboxes, including paused ones
	CPUMillis        int64 `json:"cpu_millis"`         // thousandths of a core, of the sandboxes that are not paused
	MemoryBytes      int64 `json:"memory_bytes"`       // memory of the sandboxes that are not paused
	DiskBytes        int64 `json:"disk_bytes"`         // size of all writable layers, snapshots and volumes
	CreatesPerSecond int64 `json:"creates_per_second"` // sandboxes created in any one second
	StorageBytes     int64 `json:"storage_bytes"`      // size of templates, durable state, uploads and Revisions
	GPUs             int64 `json:"gpus,omitempty"`     // cards of the sandboxes that are not paused
}

// TenantCreateRequest creates a tenant.
type TenantCreateRequest struct {
	RequestID string `json:"requestID"` // returned in the response, to identify the request
	// Name has 1 to 63 lowercase letters, digits and dashes, and starts with a
	// letter or a digit.
	Name   string        `json:"name" api:"required"`
	Grants *TenantGrants `json:"grants,omitempty"` // its rights; nil grants only "sandboxes"
	Quota  TenantQuota   `json:"quota"`            // its limits
}

// TenantResponse contains one tenant.
type TenantResponse struct {
	Envelope
	Tenant *Tenant `json:"tenant,omitempty"` // the tenant
}

// CreateTenant creates a tenant. It needs an operator key.
func (c *Client) CreateTenant(ctx context.Context, r TenantCreateRequest) (*Tenant, error) {
	resp, err := callFor[TenantResponse](ctx, c, http.MethodPost, "/cube/tenant", r)
	return resp.Tenant, err
}

// GetTenant returns the tenant with the given name or ID, or fails with
// "tenant_not_found". The empty name is the caller's own tenant.
func (c *Client) GetTenant(ctx context.Context, name string) (*Tenant, error) {
	resp, err := callFor[TenantResponse](ctx, c, http.MethodGet, query{}.set("name", name).on("/cube/tenant"), nil)
	return resp.Tenant, err
}

// TenantListResponse contains a page of tenants.
type TenantListResponse struct {
	Envelope
	Data []Tenant `json:"data"`           // the tenants
	Next string   `json:"next,omitempty"` // cursor of the next page; empty on the last
}

// ListTenants returns all tenants, ordered by name. It needs an operator key.
func (c *Client) ListTenants(ctx context.Context) ([]Tenant, error) {
	all, err := allPages("", func(cursor string) ([]Tenant, string, error) {
		page, err := callFor[TenantListResponse](ctx, c, http.MethodGet, query{}.set("cursor", cursor).on("/cube/tenants"), nil)
		return page.Data, page.Next, err
	})
	slices.SortFunc(all, func(a, b Tenant) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// TenantUpdateRequest changes the settings that it names and keeps the others.
type TenantUpdateRequest struct {
	RequestID string `json:"requestID"`           // returned in the response, to identify the request
	Name      string `json:"name" api:"required"` // the tenant's name
	// Grants has the JSON names of fields of [TenantGrants], such as "host_mounts".
	Grants map[string]bool `json:"grants,omitempty"`
	// Quota has the JSON names of fields of [TenantQuota], such as "cpu_millis".
	Quota map[string]int64 `json:"quota,omitempty"`
}

// UpdateTenant changes a tenant's grants and quota. Existing sandboxes are not
// affected. It needs an operator key.
func (c *Client) UpdateTenant(ctx context.Context, r TenantUpdateRequest) (*Tenant, error) {
	resp, err := callFor[TenantResponse](ctx, c, http.MethodPost, "/cube/tenant/update", r)
	return resp.Tenant, err
}

// TenantDeleteRequest deletes a tenant.
type TenantDeleteRequest struct {
	RequestID string `json:"requestID"`           // returned in the response, to identify the request
	Name      string `json:"name" api:"required"` // the tenant's name
}

// DeleteTenant deletes a tenant and revokes its keys. Its name cannot be used
// again. It fails with "tenant_in_use" while the tenant owns anything, and needs
// an operator key.
func (c *Client) DeleteTenant(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "/cube/tenant", TenantDeleteRequest{Name: name}, nil)
}
