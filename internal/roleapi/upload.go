package roleapi

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/paddock-dev/paddock/client"
)

// Paths of uploads and exports, at the master and at the template center.
const (
	PathUpload         = "/cube/uploads/{ref}"
	PathUploadLimits   = "/cube/uploads"
	PathExport         = "/cube/template/{template_id}/export"
	PathTCExport       = "/tc/api/v1/export"
	PathTCUploadLimits = "/tc/api/v1/upload/limits"
	PathTCUpload       = "/tc/api/v1/upload"
	PathTCUploadPrune  = "/tc/api/v1/upload/prune"
)

func uploadQuery(tenant, ref string) string {
	return PathTCUpload + "?" + url.Values{"tenant": {tenant}, "ref": {ref}}.Encode()
}

// GetUpload describes a tenant's upload and restarts its time to live.
func (c *CenterClient) GetUpload(ctx context.Context, tenant, ref string) (u client.Upload, err error) {
	err = c.Call(ctx, http.MethodGet, uploadQuery(tenant, ref), nil, &u)
	return u, err
}

// PutUpload stores an upload for a tenant.
func (c *CenterClient) PutUpload(ctx context.Context, tenant, ref string, data io.Reader, size int64) (u client.Upload, err error) {
	err = c.Put(ctx, uploadQuery(tenant, ref), data, size, &u)
	return u, err
}

// UploadLimits returns the limits of a tenant's uploads.
func (c *CenterClient) UploadLimits(ctx context.Context, tenant string) (l client.UploadLimits, err error) {
	err = c.Call(ctx, http.MethodGet, PathTCUploadLimits+"?tenant="+url.QueryEscape(tenant), nil, &l)
	return l, err
}

// PruneUploads removes the uploads and cached steps of a tenant that no build needs.
func (c *CenterClient) PruneUploads(ctx context.Context, tenant string, dryRun bool) (pruned client.PrunedUploads, err error) {
	query := url.Values{"tenant": {tenant}, "dry_run": {strconv.FormatBool(dryRun)}}
	err = c.Call(ctx, http.MethodPost, PathTCUploadPrune+"?"+query.Encode(), nil, &pruned)
	return pruned, err
}

// Export opens a template as an image archive, which the caller must close.
func (c *CenterClient) Export(ctx context.Context, id, name string) (archive io.ReadCloser, size int64, err error) {
	resp, err := c.Do(ctx, http.MethodGet, PathTCExport+"?"+url.Values{"template_id": {id}, "name": {name}}.Encode(), nil, "") //nolint:bodyclose // the caller closes it
	if err != nil {
		return nil, 0, err
	}
	return resp.Body, resp.ContentLength, nil
}
