package client

import (
	"context"
	"net/http"
)

// RedoRequest distributes a template to hosts again. If the artifact's data is
// lost, the redo rebuilds it first.
type RedoRequest struct {
	RequestID         string   `json:"requestID"`                                // an idempotency key: repeating it returns the first result
	TemplateID        string   `json:"template_id"`                              // the template's ID or alias
	DistributionScope []string `json:"distribution_scope,omitempty" max:"10000"` // limits the redo to these hosts
	FailedOnly        bool     `json:"failed_only,omitempty"`                    // limits the redo to hosts on which the template failed
	RegistryUsername  string   `json:"registry_username,omitempty"`              // the login for a private image
	RegistryPassword  string   `json:"registry_password,omitempty"`              // the password or token of that login; never stored or logged
	Wait              bool     `json:"wait,omitempty"`                           // ignored: poll the job instead
	DryRun            bool     `json:"dry_run,omitempty"`                        // report what would be done, and change nothing
}

// RedoResponse contains the job of a redo, or the plan of a dry run.
type RedoResponse struct {
	Envelope `schema:"RedoAnswer"`
	Job      *Job      `json:"job,omitempty"`  // the job; poll it until it is READY or FAILED
	Plan     *RedoPlan `json:"plan,omitempty"` // what would be done; only in a dry run
}

// RedoPlan describes what a redo would do.
type RedoPlan struct {
	TemplateID    string       `json:"template_id"`                // the template's ID
	TemplateState string       `json:"template_status,omitempty"`  // the template's current status
	RedoMode      string       `json:"redo_mode"`                  // ALL, NODES, FAILED_ONLY or FAILED_NODES
	Rebuild       bool         `json:"rebuild"`                    // the artifact must be built again
	Reason        string       `json:"why"`                        // explains Rebuild
	ArtifactID    string       `json:"artifact_id,omitempty"`      // the ID of the artifact, which is a template's ext4 image
	ArtifactBytes int64        `json:"artifact_bytes,omitempty"`   // the artifact's size
	BytesToMove   int64        `json:"bytes_to_move"`              // to hosts that lack the artifact; unknown before a rebuild
	Targets       []RedoTarget `json:"targets"`                    // the hosts that would get the template
	Sandboxes     int          `json:"sandboxes"`                  // running sandboxes of the template, which are not affected
	Templates     []string     `json:"shared_templates,omitempty"` // other templates with the same artifact
}

// RedoTarget is a host that a redo would distribute to.
type RedoTarget struct {
	NodeID      string `json:"node_id"`           // the host's ID
	NodeIP      string `json:"node_ip"`           // the host's IP address
	Replica     string `json:"replica,omitempty"` // phase of the host's replica; empty if it has none
	HasArtifact bool   `json:"holds"`             // the host already has the artifact
}

// RedoTemplate submits a redo and returns its job, or its plan in a dry run.
func (c *Client) RedoTemplate(ctx context.Context, r RedoRequest) (RedoResponse, error) {
	return callFor[RedoResponse](ctx, c, http.MethodPost, "/cube/template/redo", r)
}

// MigrateRequest moves a template's artifact to the configured artifact store.
type MigrateRequest struct {
	RequestID  string `json:"requestID,omitempty"` // an idempotency key: repeating it returns the first result
	TemplateID string `json:"template_id"`         // the template's ID or alias
	DryRun     bool   `json:"dry_run,omitempty"`   // report what would be done, and change nothing
}

// MigrateResponse contains the job of a migration, or the plan of a dry run.
type MigrateResponse struct {
	Envelope `schema:"MigrateAnswer"`
	Job      *Job         `json:"job,omitempty"`  // the job; poll it until it is READY or FAILED
	Plan     *MigratePlan `json:"plan,omitempty"` // what would be done; only in a dry run
}

// MigratePlan describes what a migration would do.
type MigratePlan struct {
	TemplateID  string   `json:"template_id"`                // the template's ID
	ArtifactID  string   `json:"artifact_id"`                // the ID of the artifact, which is a template's ext4 image
	From        string   `json:"from"`                       // "dir", "s3", or "master" for the master's own disk
	To          string   `json:"to"`                         // the configured store: "dir" or "s3"
	Moves       bool     `json:"moves"`                      // false if the artifact is already in the target store
	BytesToMove int64    `json:"bytes_to_move"`              // how much would be copied
	Templates   []string `json:"shared_templates,omitempty"` // other templates with the same artifact
}

// MigrateTemplate submits a migration and returns its job, or its plan in a dry run.
func (c *Client) MigrateTemplate(ctx context.Context, r MigrateRequest) (MigrateResponse, error) {
	return callFor[MigrateResponse](ctx, c, http.MethodPost, "/cube/template/migrate", r)
}

// GetMigrationJob returns the current state of a migration job.
func (c *Client) GetMigrationJob(ctx context.Context, id string) (*Job, error) {
	return c.callForJob(ctx, http.MethodGet, query{"job_id": {id}}.on("/cube/template/migrate"), nil)
}
