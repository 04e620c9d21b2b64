package client

import (
	"context"
	"net/http"
)

// Artifact describes the ext4 image of one or more templates.
type Artifact struct {
	ArtifactID        string `json:"artifact_id"`
	ContentKey        string `json:"content_key,omitempty"`
	SourceImageRef    string `json:"source_image_ref,omitempty"`
	SourceImageDigest string `json:"source_image_digest,omitempty"`
	Ext4SHA256        string `json:"ext4_sha256,omitempty"`
	Ext4SizeBytes     int64  `json:"ext4_size_bytes,omitempty"`
	Status            string `json:"status"`
	LastError         string `json:"last_error,omitempty"`
}

// GetArtifact returns the metadata of an artifact.
func (c *Client) GetArtifact(ctx context.Context, id string) (*Artifact, error) {
	job, err := c.callForJob(ctx, http.MethodGet, query{"artifact_id": {id}}.on("/cube/rootfs-artifact"), nil)
	if err != nil || job == nil {
		return nil, err
	}
	return job.Artifact, nil
}

// DownloadLink grants temporary access to an artifact's data. Send Token in the
// X-Cube-Artifact-Token header or in the query parameter "token".
type DownloadLink struct {
	URL       string `json:"url" schema:"Download"`
	Token     string `json:"token"`
	ExpiresAt string `json:"expires_at"`
}

// GetArtifactLink returns a temporary download link for an artifact.
func (c *Client) GetArtifactLink(ctx context.Context, id string) (DownloadLink, error) {
	resp, err := callFor[JobResponse](ctx, c, http.MethodGet, query{"artifact_id": {id}, "link": {"true"}}.on("/cube/rootfs-artifact"), nil)
	if err != nil || resp.Download == nil {
		return DownloadLink{}, err
	}
	return *resp.Download, nil
}

// GCRequest starts a garbage collection of unreferenced artifacts.
type GCRequest struct {
	RequestID string `json:"requestID"`
	DryRun    bool   `json:"dry_run,omitempty"`
}

// GCResponse lists what a garbage collection removes, or would remove in a dry run.
type GCResponse struct {
	Envelope   `schema:"GCAnswer"`
	DryRun     bool         `json:"dry_run"`
	Artifacts  []GCArtifact `json:"artifacts"` // oldest first
	TotalBytes int64        `json:"total_bytes"`
	OrphanRows int          `json:"orphan_rows"`    // records of deleted hosts and templates
	More       bool         `json:"more,omitempty"` // the list is incomplete
}

// GCArtifact is an unreferenced artifact.
type GCArtifact struct {
	ArtifactID  string   `json:"artifact_id"`
	Status      string   `json:"status"`
	SizeBytes   int64    `json:"size_bytes"`
	UnusedSince string   `json:"unused_since"`
	Hosts       []string `json:"hosts,omitempty"`
}

// GC removes unreferenced artifacts, or only lists them in a dry run.
func (c *Client) GC(ctx context.Context, r GCRequest) (GCResponse, error) {
	return callFor[GCResponse](ctx, c, http.MethodPost, "/cube/template/gc", r)
}
