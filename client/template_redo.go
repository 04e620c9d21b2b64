package client

import (
	"context"
	"net/http"
)

// RedoRequest distributes a template to hosts again. If the artifact's data is
// lost, the redo rebuilds it first.
type RedoRequest struct {
	RequestID         string   `json:"requestID"`
	TemplateID        string   `json:"template_id"`
	DistributionScope []string `json:"distribution_scope,omitempty" max:"10000"`
	FailedOnly        bool     `json:"failed_only,omitempty"`
	RegistryUsername  string   `json:"registry_username,omitempty"`
	RegistryPassword  string   `json:"registry_password,omitempty"` // never stored or logged
	Wait              bool     `json:"wait,omitempty"`              // ignored: use Client.WaitForJob
	DryRun            bool     `json:"dry_run,omitempty"`
}

// RedoResponse contains the job of a redo, or the plan of a dry run.
type RedoResponse struct {
	Envelope `schema:"RedoAnswer"`
	Job      *Job      `json:"job,omitempty"`
	Plan     *RedoPlan `json:"plan,omitempty"`
}

// RedoPlan describes what a redo would do.
type RedoPlan struct {
	TemplateID    string       `json:"template_id"`
	TemplateState string       `json:"template_status,omitempty"`
	RedoMode      string       `json:"redo_mode"`
	Rebuild       bool         `json:"rebuild"`
	Reason        string       `json:"why"`
	ArtifactID    string       `json:"artifact_id,omitempty"`
	ArtifactBytes int64        `json:"artifact_bytes,omitempty"`
	BytesToMove   int64        `json:"bytes_to_move"` // to hosts that lack the artifact; unknown before a rebuild
	Targets       []RedoTarget `json:"targets"`
	Sandboxes     int          `json:"sandboxes"`                  // running sandboxes of the template, which are not affected
	Templates     []string     `json:"shared_templates,omitempty"` // other templates with the same artifact
}

// RedoTarget is a host that a redo would distribute to.
type RedoTarget struct {
	NodeID      string `json:"node_id"`
	NodeIP      string `json:"node_ip"`
	Replica     string `json:"replica,omitempty"` // phase of the host's replica; empty if it has none
	HasArtifact bool   `json:"holds"`             // the host already has the artifact
}

// RedoTemplate submits a redo and returns its job, or its plan in a dry run.
func (c *Client) RedoTemplate(ctx context.Context, r RedoRequest) (RedoResponse, error) {
	return callFor[RedoResponse](ctx, c, http.MethodPost, "/cube/template/redo", r)
}

// MigrateRequest moves a template's artifact to the configured artifact store.
type MigrateRequest struct {
	RequestID  string `json:"requestID,omitempty"`
	TemplateID string `json:"template_id"`
	DryRun     bool   `json:"dry_run,omitempty"`
}

// MigrateResponse contains the job of a migration, or the plan of a dry run.
type MigrateResponse struct {
	Envelope `schema:"MigrateAnswer"`
	Job      *Job         `json:"job,omitempty"`
	Plan     *MigratePlan `json:"plan,omitempty"`
}

// MigratePlan describes what a migration would do.
type MigratePlan struct {
	TemplateID  string   `json:"template_id"`
	ArtifactID  string   `json:"artifact_id"`
	From        string   `json:"from"` // "dir", "s3", or "master" for the master's own disk
	To          string   `json:"to"`
	Moves       bool     `json:"moves"` // false if the artifact is already in the target store
	BytesToMove int64    `json:"bytes_to_move"`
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
