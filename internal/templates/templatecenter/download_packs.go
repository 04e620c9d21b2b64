package templatecenter

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// keepOpen is how long downloads reuse the places of an image's packs.
const keepOpen = 10 * time.Second

// writeLayout sends a host the links to the packs of an image, or status 204 if it is not in packs.
func (c *Center) writeLayout(w http.ResponseWriter, r *http.Request) error {
	a, err := c.authorize(r, tickets.allowPackLinks)
	if err != nil {
		return err
	}
	artifacts, err := c.readyStore()
	if err != nil {
		return err
	}
	data, _, err := c.openData(r.Context(), objectKey(a.ID))
	if err != nil {
		return err
	}
	defer data.Close()
	f, _ := data.(*chunks.File)
	s, signs := artifacts.Store.(presigner)
	if f == nil || !f.InPacks() || !signs || !artifacts.Direct {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	layout, err := f.Layout()
	if err != nil {
		return err
	}
	b, err := layout.Encode(func(key string) (string, error) {
		return s.Presign(r.Context(), key, c.cfg.ArtifactStore.S3.PresignFor)
	})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", artifact.LayoutType)
	w.Header().Set("Cache-Control", "no-store")
	if _, err := (&countingWriter{w, c}).Write(b); err != nil {
		panic(http.ErrAbortHandler) // a partial response must not look complete
	}
	return nil
}

// openImage is an image in packs that a download has opened.
type openImage struct {
	file *chunks.File
	info blob.Info
}

// openForDownload is openData for an artifact's image. A download makes many range requests, and each would
// otherwise list the packs again.
func (c *Center) openForDownload(ctx context.Context, a template.Artifact) (io.ReadSeekCloser, blob.Info, error) {
	if known, ok := c.downloads.Load(a.ID); ok {
		if im := known.(*openImage); !im.file.Failed() { // the map has no other type
			return im.file.Reopen(ctx), im.info, nil
		}
	}
	data, info, err := c.openData(ctx, objectKey(a.ID))
	if f, ok := data.(*chunks.File); ok && err == nil && f.InPacks() {
		im := &openImage{f, info}
		c.downloads.Store(a.ID, im)
		time.AfterFunc(keepOpen, func() { c.downloads.CompareAndDelete(a.ID, im) })
	}
	return data, info, err
}
