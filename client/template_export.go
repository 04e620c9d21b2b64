package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
)

// ExportTemplate opens a template as an image of one uncompressed layer, and returns the size of
// the stream. The stream is a tar archive that is both an OCI layout and the output of docker
// save; the caller must close it. name is REPOSITORY[:TAG], :TAG or empty. The defaults are the
// template's alias or ID, and "latest".
func (c *Client) ExportTemplate(ctx context.Context, template, name string) (archive io.ReadCloser, size int64, err error) {
	path := query{}.set("name", name).on("/cube/template/" + url.PathEscape(template) + "/export")
	resp, err := c.callerFor(http.MethodGet, path, nil).Open(ctx, path) //nolint:bodyclose // the caller closes it
	if err != nil {
		return nil, 0, callError(ctx, err)
	}
	return resp.Body, resp.ContentLength, nil
}
