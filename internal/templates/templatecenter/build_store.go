package templatecenter

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// storeImage builds im, calls built, and then stores the image at key. Only a store of whole images needs the
// temporary file.
func (c *Center) storeImage(ctx context.Context, im *rootfs.Image, key, file string, built func(rootfs.Result) error) error {
	defer limitGarbage(im.FileBytes())()
	if !c.artifacts.Chunked {
		defer func() { _ = os.Remove(file) }() // already gone if PutFile succeeded
		res, err := im.WriteTo(ctx, file)
		if err != nil {
			return err
		}
		if err := built(res); err != nil {
			return err
		}
		return c.artifacts.PutFile(ctx, key, file)
	}
	var plan chunks.Plan
	return im.Stream(ctx, rootfs.Consumer{
		Scan: func(image io.Reader, size int64) (err error) {
			plan, err = c.artifacts.Plan(ctx, image, size)
			return err
		},
		Keep: func(res rootfs.Result, image io.ReaderAt) error {
			if err := built(res); err != nil {
				return err
			}
			return c.artifacts.PutPlanned(ctx, key, image, plan)
		},
	})
}

// prepareStore precedes the first write of an artifact's data.
func (c *Center) prepareStore(ctx context.Context, j claim, id template.ArtifactID) error {
	if err := fail.Point("templatecenter.before_store"); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err // Put may not check ctx
	}
	if j.Epoch > 1 && c.guard.CheckDelete(ctx) == nil { // an earlier builder may have left an incomplete upload
		if err := c.abortUploadsOf(ctx, objectKey(id)); err != nil {
			return err
		}
	}
	return c.beginStore(ctx, id)
}

// sketchBins is the size of the sketches with which masters compare artifacts.
const sketchBins = 64

// recordSketch lets the scheduler find the hosts that have most of an artifact.
func (c *Center) recordSketch(ctx context.Context, id template.ArtifactID, m artifact.Manifest) {
	sums, err := m.Sums()
	if err == nil {
		sample := sketch.Of(slices.Values(sums), sketchBins)
		err = c.db.Update(ctx, func(tx *store.Tx) error { return templatedb.PutSketch(ctx, tx, id, string(sample)) })
	}
	if err != nil && ctx.Err() == nil {
		c.log.WarnContext(ctx, "failed to record a sample of the artifact's chunks", slog.String("artifact_id", string(id)), logs.Err(err))
	}
}

func logImage(logf func(string, ...any), res rootfs.Result) {
	for i, l := range res.Receipt.Layers {
		var compressed string
		if l.Digest != l.DiffID {
			compressed = fmt.Sprintf(" (%d compressed)", l.SizeBytes)
		}
		logf("layer %d of %d, %s: %d entries, %d bytes%s", i+1, len(res.Receipt.Layers), l.Digest, l.Entries, l.ArchiveBytes, compressed)
	}
	logf("ext4 image: %d entries, %d bytes, sha256 %s", res.Entries, res.SizeBytes, res.SHA256)
}
