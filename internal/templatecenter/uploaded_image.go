package templatecenter

import (
	"context"
	"io"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/rootfs/source"
)

// uploadedBlobs returns the blobs of an image that the tenant uploaded, or nil for other images.
func (c *Center) uploadedBlobs(tenant, ref string) source.Blobs {
	if !strings.HasPrefix(ref, client.UploadRefPrefix) {
		return nil
	}
	return func(ctx context.Context, digest string) (io.ReadCloser, error) {
		return c.openUpload(ctx, tenant, digest)
	}
}
