package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
)

// Upload describes data that the server keeps for the builds of one tenant.
type Upload struct {
	Ref       string `json:"ref"`        // what requests call it
	SHA256    string `json:"sha256"`     // SHA-256 of the data, in hex
	SizeBytes int64  `json:"size_bytes"` // size of the data
	ExpiresAt string `json:"expires_at"` // when it is removed unless it is used again; a full quota can evict it earlier
}

// UploadResponse is the response of the upload routes.
type UploadResponse struct {
	Envelope
	Upload Upload `json:"upload"` // the stored upload
}

func uploadPath(ref string) string { return "/cube/uploads/" + url.PathEscape(ref) }

// GetUpload describes an upload and restarts its time to live. If the tenant does not have it,
// the error's code is "upload_not_found".
func (c *Client) GetUpload(ctx context.Context, ref string) (Upload, error) {
	resp, err := callFor[UploadResponse](ctx, c, http.MethodGet, uploadPath(ref), nil)
	return resp.Upload, err
}

// PutUpload stores size bytes from r, replacing any upload with the same reference. ref is either
// "sha256:" and the digest of the data, which the server verifies, or a name of up to 160
// lower-case letters, digits, "-" and "_". The server checks the size limit and the quota before
// r is read.
func (c *Client) PutUpload(ctx context.Context, ref string, r io.Reader, size int64) (Upload, error) {
	var resp UploadResponse
	err := c.caller.Put(ctx, uploadPath(ref), r, size, &resp)
	return resp.Upload, callError(ctx, err)
}

// UploadRefPrefix starts the source image reference of an image whose OCI manifest, config and
// layers are uploads: upload://NAME@sha256:HEX. HEX addresses the manifest; NAME is only shown.
const UploadRefPrefix = "upload://"

// UploadLimits says what the server accepts from the caller's tenant.
type UploadLimits struct {
	Platform   string `json:"platform"`    // what images must be built for, such as "linux/amd64"
	MaxBytes   int64  `json:"max_bytes"`   // maximum size of one upload
	QuotaBytes int64  `json:"quota_bytes"` // maximum size of all uploads and cached build steps
	UsedBytes  int64  `json:"used_bytes"`  // current use, including what would be evicted to make room
}

// UploadLimitsResponse contains the limits of uploads.
type UploadLimitsResponse struct {
	Envelope
	Limits UploadLimits `json:"limits"` // the limits and current use
}

// UploadLimits returns the limits of the caller's uploads.
func (c *Client) UploadLimits(ctx context.Context) (UploadLimits, error) {
	resp, err := callFor[UploadLimitsResponse](ctx, c, http.MethodGet, "/cube/uploads", nil)
	return resp.Limits, err
}

// PrunedUploads says what a prune has removed, or would remove in a dry run.
type PrunedUploads struct {
	Steps      int   `json:"steps"`       // the number of cached build steps and base layers
	Uploads    int   `json:"uploads"`     // the number of build contexts, image layers and other uploads
	FreedBytes int64 `json:"freed_bytes"` // their total size
	Kept       int   `json:"kept"`        // the number of uploads that remain because a build may need them
}

// PruneUploadsResponse contains the result of removing a tenant's uploads.
type PruneUploadsResponse struct {
	Envelope
	Pruned PrunedUploads `json:"pruned"` // what was removed
}

// PruneUploads removes the cached build steps and the uploads of the caller's tenant, except those
// that a queued or running build may need. Templates do not depend on them.
func (c *Client) PruneUploads(ctx context.Context, dryRun bool) (PrunedUploads, error) {
	resp, err := callFor[PruneUploadsResponse](ctx, c, http.MethodDelete, "/cube/uploads?dry_run="+strconv.FormatBool(dryRun), nil)
	return resp.Pruned, err
}
