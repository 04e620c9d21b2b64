package client

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
)

// Template is a root file system and settings from which sandboxes start.
type Template struct {
	TemplateID    string        `json:"template_id,omitempty"`     // the template's ID
	Alias         string        `json:"alias,omitempty"`           // a name that stands for its ID
	DisplayName   string        `json:"display_name,omitempty"`    // legacy name of Alias
	Tenant        string        `json:"tenant,omitempty"`          // name of its owner; empty for the operator's tenant, and hidden from other tenants
	Shared        bool          `json:"shared,omitempty"`          // every tenant may use it
	Driver        string        `json:"driver,omitempty"`          // the runtime of its sandboxes; empty for each host's default
	Distribution  string        `json:"distribution,omitempty"`    // DistributionOnDemand, or empty for an eager template
	InstanceType  string        `json:"instance_type,omitempty"`   // the host type, such as "cubebox"
	Version       string        `json:"version,omitempty"`         // always "v2"
	Status        string        `json:"status,omitempty"`          // such as READY, PARTIALLY_READY, FAILED or DELETING
	LastError     string        `json:"last_error,omitempty"`      // why it last failed
	ArtifactID    string        `json:"artifact_id,omitempty"`     // the ID of the artifact, which is a template's ext4 image
	CreatedAt     string        `json:"created_at,omitempty"`      // when it was created
	ImageInfo     string        `json:"image_info,omitempty"`      // its source image, as reference@digest
	JobID         string        `json:"job_id,omitempty"`          // the job that produced it
	Backend       string        `json:"storage_backend,omitempty"` // the artifact's store: "dir" or "s3"
	PendingHosts  []PendingHost `json:"pending_hosts,omitempty"`   // set while the status is DELETING
	Replicas      []Replica     `json:"replicas,omitempty"`        // its copies on hosts
	CreateRequest any           `json:"create_request,omitempty"`  // its stored settings; only with include_request

	SizeBytes int64    `json:"size_bytes,omitempty"` // the size of its artifact
	Tags      []string `json:"tags,omitempty"`       // the NAME:TAG references that the caller's tenant has given to it
	// IsImage is set if it stands for a container image, and has no start command or probe of its own: it was built for a pull or
	// a create from an image, with [BuildSpec.AsImage], or with [CommitRequest.Image].
	IsImage bool `json:"is_image,omitempty"`
	// RequestedAlias is the alias that a running or failed build has asked for. A template gets its alias only when it is ready.
	RequestedAlias string `json:"requested_alias,omitempty"`

	Resources *TemplateResources `json:"resources,omitempty"`    // the size of each of its sandboxes
	Image     *TemplateImage     `json:"image_config,omitempty"` // its image's accounts and health check; only with include_request
}

// TemplateImage describes the accounts of a template's image, and its settings as a dev container.
type TemplateImage struct {
	User                 string            `json:"user,omitempty"`                  // as after USER; empty means root
	Users                map[string]uint32 `json:"users,omitempty"`                 // up to 500 uids by name; only if a build made the image
	DevcontainerMetadata string            `json:"devcontainer_metadata,omitempty"` // the label devcontainer.metadata
	Labels               map[string]string `json:"labels,omitempty"`                // the image's labels, unless a build without [BuildSpec.AsImage] made it
	StopSignal           string            `json:"stop_signal,omitempty"`           // its STOPSIGNAL, with the same exception
	// HealthCheck is the HEALTHCHECK of a converted image, which sandboxes do not run. That of a Dockerfile becomes the template's probe instead, except with [BuildSpec.AsImage].
	HealthCheck *HealthCheck `json:"health_check,omitempty"`
}

// HealthCheck is an image's HEALTHCHECK, with Docker's defaults filled in.
type HealthCheck struct {
	Command         []string `json:"command"`           // the program and its arguments
	IntervalMS      int64    `json:"interval_ms"`       // the time between two attempts
	TimeoutMS       int64    `json:"timeout_ms"`        // the timeout of one attempt
	StartPeriodMS   int64    `json:"start_period_ms"`   // the time from the start in which failures do not count
	StartIntervalMS int64    `json:"start_interval_ms"` // the time between two attempts in that period
	Retries         int      `json:"retries"`           // the number of failures after which the container is unhealthy
}

// TemplateResources are the resources of each sandbox of a template, with units
// and defaults resolved. A create can override those that the template does not set,
// or for which it has a maximum.
type TemplateResources struct {
	MilliCPU    int64    `json:"milli_cpu"`               // CPU in thousandths of a core
	MemBytes    int64    `json:"mem_bytes"`               // memory in bytes
	DiskBytes   int64    `json:"disk_bytes"`              // size of the writable layer
	ShmBytes    int64    `json:"shm_bytes"`               // size of /dev/shm
	MaxMilliCPU int64    `json:"max_milli_cpu,omitempty"` // the most CPU that a sandbox may request; 0 if no maximum is declared
	MaxMemBytes int64    `json:"max_mem_bytes,omitempty"` // the most memory that a sandbox may request; 0 if no maximum is declared
	GPU         *GPUSpec `json:"gpu,omitempty"`           // the cards of a sandbox whose create names none
}

// Replica is the copy of a template on one host.
type Replica struct {
	NodeID          string `json:"node_id"`                    // the host's ID
	NodeIP          string `json:"node_ip,omitempty"`          // the host's IP address
	InstanceType    string `json:"instance_type,omitempty"`    // the host type, such as "cubebox"
	Status          string `json:"status"`                     // READY, or FAILED in every other phase
	Phase           string `json:"phase"`                      // such as PENDING, DISTRIBUTING, SNAPSHOTTING, READY or FAILED
	ArtifactID      string `json:"artifact_id,omitempty"`      // the ID of the artifact, which is a template's ext4 image
	LastJobID       string `json:"last_job_id,omitempty"`      // the job that last worked on it
	LastErrorPhase  string `json:"last_error_phase,omitempty"` // DISTRIBUTING or SNAPSHOTTING, after a failure
	CleanupRequired bool   `json:"cleanup_required,omitempty"` // it is not ready, so the host may have leftovers
	ErrorMessage    string `json:"error_message,omitempty"`    // why it last failed
}

// TemplateResponse contains one template.
type TemplateResponse struct {
	Envelope `schema:"TemplateAnswer"`
	Template
}

// GetTemplate returns a template by ID or alias.
func (c *Client) GetTemplate(ctx context.Context, name string) (Template, error) {
	resp, err := callFor[TemplateResponse](ctx, c, http.MethodGet, query{"template_id": {name}}.on("/cube/template"), nil)
	return resp.Template, err
}

// GetTemplateWithRequest is like [Client.GetTemplate], and also fills in CreateRequest and Image.
func (c *Client) GetTemplateWithRequest(ctx context.Context, name string) (Template, error) {
	resp, err := callFor[TemplateResponse](ctx, c, http.MethodGet, query{"template_id": {name}, "include_request": {"true"}}.on("/cube/template"), nil)
	return resp.Template, err
}

// TemplateQuery filters a list of templates. Zero fields match all templates.
type TemplateQuery struct {
	Status       string // such as READY or DELETING
	InstanceType string
	AliasPrefix  string
	Image        string // substring of the image's name or digest
	Search       string // part of the ID, alias or image, in any case
	Pulled       bool   // only the templates of [Client.PullImage], and of creates from images
	Limit        int    // page size
	Cursor       string // returned with the previous page
}

// TemplateListResponse contains a page of templates, newest first, followed by
// those whose build is in progress or has failed.
type TemplateListResponse struct {
	Envelope   `schema:"TemplateListAnswer"`
	Data       []Template `json:"data"`                  // the templates
	NextCursor string     `json:"next_cursor,omitempty"` // cursor of the next page; empty on the last
}

// ListTemplates returns all templates that match q, newest first.
func (c *Client) ListTemplates(ctx context.Context, q TemplateQuery) ([]Template, error) {
	q.Limit = cmp.Or(q.Limit, 1000)
	var all []Template
	for {
		page, next, err := c.ListTemplatesPage(ctx, q)
		all = append(all, page...)
		if err != nil || next == "" {
			return all, err
		}
		q.Cursor = next
	}
}

// ListTemplatesPage returns one page of templates and the cursor of the next
// page, which is empty after the last.
func (c *Client) ListTemplatesPage(ctx context.Context, q TemplateQuery) (page []Template, next string, err error) {
	path := query{}.set("status", q.Status).set("instance_type", q.InstanceType).set("alias", q.AliasPrefix).set("image", q.Image).set("q", q.Search).
		flag("pulled", q.Pulled).set("cursor", q.Cursor).limit(max(q.Limit, 0)).on("/cube/template")
	resp, err := callFor[TemplateListResponse](ctx, c, http.MethodGet, path, nil)
	return resp.Data, resp.NextCursor, err
}

// AliasRequest sets a template's alias. An empty alias clears it.
type AliasRequest struct {
	Alias string `json:"alias"` // the new alias, which is taken from any other template
}

// SetTemplateAlias sets the alias of a template, or clears it if alias is empty.
func (c *Client) SetTemplateAlias(ctx context.Context, name, alias string) (Template, error) {
	resp, err := callFor[TemplateResponse](ctx, c, http.MethodPut, "/cube/template/"+url.PathEscape(name)+"/alias", AliasRequest{alias})
	return resp.Template, err
}

// ShareRequest shares a template with all tenants, or stops sharing it.
type ShareRequest struct {
	Shared bool `json:"shared" api:"required"` // whether every tenant may use the template
}

// ShareTemplate lets every tenant read a template and create sandboxes from it,
// or ends that if shared is false. It needs an operator key.
func (c *Client) ShareTemplate(ctx context.Context, name string, shared bool) (Template, error) {
	resp, err := callFor[TemplateResponse](ctx, c, http.MethodPut, "/cube/template/"+url.PathEscape(name)+"/share", ShareRequest{shared})
	return resp.Template, err
}

// TemplateReceipt writes a template's build receipt to w as JSON. The receipt
// lists what the build took from the image, added and omitted.
func (c *Client) TemplateReceipt(ctx context.Context, name string, w io.Writer) error {
	return c.download(ctx, "/cube/template/"+url.PathEscape(name)+"/receipt", "receipt of template "+name, w)
}

// TemplateDeleteRequest deletes a template.
type TemplateDeleteRequest struct {
	RequestID    string `json:"RequestID"`                  // returned in the response, to identify the request
	TemplateID   string `json:"template_id" api:"required"` // the template's ID or alias
	InstanceType string `json:"instance_type,omitempty"`    // accepted for compatibility and ignored
	// Force cancels any active job of the template. It never deletes a template
	// that sandboxes use.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"` // report the plan without deleting
	Sync   bool `json:"sync,omitempty"`    // wait longer for hosts to clean up
}

// Values of [TemplateDeleteResponse.Outcome].
const (
	DeleteDone    = "deleted"
	DeletePending = "deleting" // the template is unusable, but some hosts still have to clean up
	DeletePlanned = "planned"  // the request was a dry run
)

// TemplateDeleteResponse is the result or the plan of a template deletion.
type TemplateDeleteResponse struct {
	Envelope     `schema:"TemplateDeleteAnswer"`
	TemplateID   string        `json:"template_id,omitempty"`   // the template's ID
	Outcome      string        `json:"outcome,omitempty"`       // DeleteDone, DeletePending while hosts clean up, or DeletePlanned in a dry run
	ArtifactID   string        `json:"artifact_id,omitempty"`   // the ID of the artifact, which is a template's ext4 image
	FreedBytes   int64         `json:"freed_bytes,omitempty"`   // the artifact's size, unless it is still needed
	PendingHosts []PendingHost `json:"pending_hosts,omitempty"` // hosts that still have to clean up
	Hosts        []string      `json:"hosts,omitempty"`         // dry run: hosts that have the artifact
	Users        []string      `json:"users,omitempty"`         // sandboxes that use the template
	Jobs         []string      `json:"jobs,omitempty"`          // active jobs of the template
	BlockedBy    string        `json:"blocked_by,omitempty"`    // dry run: the error code that a deletion would return
}

// PendingHost is a host that has not removed an artifact yet. The master retries
// until the host has, or until an operator removes the host.
type PendingHost struct {
	NodeID string `json:"node_id"`          // the host's ID
	Reason string `json:"reason,omitempty"` // why it has not
}

// DeleteTemplate deletes a template by ID or alias. Unreachable hosts are
// cleaned up later.
func (c *Client) DeleteTemplate(ctx context.Context, name string) error {
	_, err := c.DeleteTemplateWithOptions(ctx, TemplateDeleteRequest{TemplateID: name})
	return err
}

// DeleteTemplateWithOptions deletes a template and reports any remaining cleanup.
func (c *Client) DeleteTemplateWithOptions(ctx context.Context, r TemplateDeleteRequest) (TemplateDeleteResponse, error) {
	return callFor[TemplateDeleteResponse](ctx, c, http.MethodDelete, "/cube/template", r)
}
