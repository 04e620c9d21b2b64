package templatecenter

import (
	"context"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// cheapListing is how many keys two requests to S3 return.
	cheapListing = 2000
	// trustedFor is how long a costlier check of an image's chunks answers roleapi.CheckReadable.
	trustedFor = time.Hour
)

// checkPresent checks an open image without reading all of it.
func (c *Center) checkPresent(ctx context.Context, a template.Artifact, data io.ReadSeeker, local bool, depth roleapi.CheckDepth) error {
	f, chunked := data.(*chunks.File)
	switch {
	case chunked && local:
		return f.Check()
	case local, depth == roleapi.CheckSize:
		return nil
	case chunked:
		return c.checkChunks(a, f, depth)
	}
	_, err := ctxio.Reader(ctx, data).Read(make([]byte, 1)) // an archived object has a size too
	return ignore.Error(err, io.EOF)
}

func (c *Center) checkChunks(a template.Artifact, f *chunks.File, depth roleapi.CheckDepth) error {
	if _, trusted := c.complete.Load(a.SHA256); trusted && depth == roleapi.CheckReadable {
		return nil
	}
	listed, err := f.CheckByListing()
	if err != nil {
		c.complete.Delete(a.SHA256)
	} else if listed > cheapListing {
		c.complete.Store(a.SHA256, true)
		time.AfterFunc(trustedFor, func() { c.complete.Delete(a.SHA256) })
	}
	return err
}
