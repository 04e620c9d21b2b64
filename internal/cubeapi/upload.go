package cubeapi

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/paddock-dev/paddock/client"
)

// Paths of uploads, at the master and at the template center.
const (
	PathUpload   = "/cube/uploads/{ref}"
	PathTCUpload = "/tc/api/v1/upload"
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
