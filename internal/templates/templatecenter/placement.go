package templatecenter

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// metadataChunks is how many chunks are cached while the directories and inodes of an image are read.
const metadataChunks = 48

// inOrderOf calls read with the archive of a tree that derives from base, ordered so that its image shares
// chunks with base. If base cannot be read cheaply, the order stays.
func (c *Center) inOrderOf(ctx context.Context, base template.Artifact, archive io.Reader, read func(io.Reader) error) error {
	placement, err := c.placementOf(ctx, base)
	if err != nil {
		c.log.WarnContext(ctx, "failed to read a base image; the new image may share less with it", slog.String("artifact_id", string(base.ID)), slog.String("error", err.Error()))
	}
	if err != nil || placement == nil {
		return read(archive)
	}
	spool, err := c.scratchFile(ctx, 0)
	if err != nil {
		return err
	}
	defer spool.Close()
	size, err := io.Copy(spool, &checkedReader{in: archive, check: func() error { return c.checkScratchSpace(ctx, string(base.ID), checkEvery) }})
	if failed, ok := errors.AsType[*fs.PathError](err); ok && failed.Path == spool.Name() {
		return fault.Wrap(fault.DiskFull, err, "templatecenter.work_dir")
	}
	return pipe(func(w io.Writer) error {
		if err != nil {
			return err // read knows what a failure of its source means
		}
		return placement.Reorder(ctx, w, spool, size, rootfs.LimitsOf(c.cfg.TemplateCenter.ImageLimits))
	}, read)
}

// placementOf returns nil if no chunks would be shared, or if each read of the image would be a request.
func (c *Center) placementOf(ctx context.Context, a template.Artifact) (rootfs.Placement, error) {
	if !c.artifacts.Chunked {
		return nil, nil
	}
	data, info, err := c.openData(ctx, objectKey(a.ID))
	if err != nil {
		return nil, err
	}
	defer data.Close()
	var image io.ReaderAt
	switch f := data.(type) {
	case *chunks.File:
		image, f.CacheChunks = f, metadataChunks
	case *os.File:
		image = f
	default:
		return nil, nil
	}
	im, err := ext4.Open(image, info.Size)
	if err != nil {
		return nil, err
	}
	return rootfs.PlacementOf(ctx, im)
}
