package templatecenter

import (
	"context"
	"io"

	"github.com/paddock-dev/paddock/internal/templates/template"
)

// KeepUpload stores a file as the step cache does.
func (c *Center) KeepUpload(ctx context.Context, tenant, name, file string) error {
	return c.keepUpload(ctx, tenant, name, file)
}

// ReadUpload returns the data of an upload as a build reads it.
func (c *Center) ReadUpload(ctx context.Context, tenant, ref string) (string, error) {
	r, err := c.openUpload(ctx, tenant, ref)
	if err != nil {
		return "", err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	return string(data), err
}

// SweepStore runs the steps of the sweep that delete data.
func (c *Center) SweepStore(ctx context.Context) error { return c.sweepStore(ctx) }

// ArtifactLayer writes the tree of an artifact.
func (c *Center) ArtifactLayer(ctx context.Context, a template.Artifact, w io.Writer) error {
	return c.artifactLayer(ctx, a, w)
}
