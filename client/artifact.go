package client

import (
	"context"
	"net/http"
)

// Artifact describes the ext4 image of one or more templates.
type Artifact struct {
	ArtifactID        string `json:"artifact_id"`                   // the ID of the artifact, which is a template's ext4 image
	ContentKey        string `json:"content_key,omitempty"`         // digest of the build's inputs; builds with the same key share an artifact
	SourceImageRef    string `json:"source_image_ref,omitempty"`    // the container image, such as "registry.example/app:1"
	SourceImageDigest string `json:"source_image_digest,omitempty"` // the digest that the image's reference resolved to
	Ext4SHA256        string `json:"ext4_sha256,omitempty"`         // SHA-256 of the ext4 image, in hex
	Ext4SizeBytes     int64  `json:"ext4_size_bytes,omitempty"`     // size of the ext4 image
	Status            string `json:"status"`                        // BUILDING, READY, FAILED, CLEANUP_PENDING or DELETING
	LastError         string `json:"last_error,omitempty"`          // why it last failed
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
	URL       string `json:"url" schema:"Download"` // where to download the ext4 image
	Token     string `json:"token"`                 // valid only for this artifact
	ExpiresAt string `json:"expires_at"`            // when the token expires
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
	RequestID string `json:"requestID"`         // returned in the response, to identify the request
	DryRun    bool   `json:"dry_run,omitempty"` // report what would be done, and change nothing
}

// GCResponse lists what a garbage collection removes, or would remove in a dry run.
type GCResponse struct {
	Envelope   `schema:"GCAnswer"`
	DryRun     bool         `json:"dry_run"`        // nothing was removed
	Artifacts  []GCArtifact `json:"artifacts"`      // the unreferenced artifacts, oldest first
	TotalBytes int64        `json:"total_bytes"`    // sum of the artifacts' sizes
	OrphanRows int          `json:"orphan_rows"`    // records of deleted hosts and templates
	More       bool         `json:"more,omitempty"` // the list is incomplete
}

// GCArtifact is an unreferenced artifact.
type GCArtifact struct {
	ArtifactID  string   `json:"artifact_id"`     // the ID of the artifact, which is a template's ext4 image
	Status      string   `json:"status"`          // BUILDING, READY, FAILED, CLEANUP_PENDING or DELETING
	SizeBytes   int64    `json:"size_bytes"`      // size of the ext4 image
	UnusedSince string   `json:"unused_since"`    // when its record last changed
	Hosts       []string `json:"hosts,omitempty"` // IDs of the hosts that have it
}

// GC removes unreferenced artifacts, or only lists them in a dry run.
func (c *Client) GC(ctx context.Context, r GCRequest) (GCResponse, error) {
	return callFor[GCResponse](ctx, c, http.MethodPost, "/cube/template/gc", r)
}
