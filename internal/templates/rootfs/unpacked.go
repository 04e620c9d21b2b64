package rootfs

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/paddock-dev/paddock/internal/templates/rootfs/blobcache"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

// The verified archives of large layers stay in the cache, where their contents can be deferred. The first
// image writes a layer there in place of its scratch file. Later ones neither download, decompress nor verify it.

// minUnpacked is the size in a registry from which a layer is worth keeping.
const minUnpacked = 2 << 20

// errNotKept means that the cache failed to store an archive. The build can succeed without the cache.
var errNotKept = errors.New("failed to keep an unpacked layer")

// unpackedName returns the name of a layer's archive in the cache. A manifest can claim any digest, so each tenant
// gets only the archives that its own builds have pulled, and only for the same claims.
func (im *Image) unpackedName(l source.Layer) string {
	return fmt.Sprintf("archive %q %s %d %v %s", im.req.Tenant, l.Digest, l.Size, l.Compression, l.DiffID)
}

// useUnpacked opens the archives that the cache has, and drafts for the other large layers if there is room
// besides need bytes. The caller must call release.
func (im *Image) useUnpacked(ctx context.Context, layers []layerSource, need int64) (release func()) {
	var open []*blobcache.Derived
	var drafted int64
	for i, l := range im.src.Layers {
		if im.cache == nil || !im.src.Remote || l.Size < minUnpacked {
			continue
		}
		d := im.cache.OpenDerived(ctx, im.unpackedName(l))
		if size := drafted + expandedSize(l); d != nil {
			layers[i].unpacked = d
			im.src.Omit(i)
		} else if im.cache.Fits(size, need) {
			d, _ = im.cache.CreateDerived(im.unpackedName(l)) // without a draft, the layer is streamed
			layers[i].draft, drafted = d, size
		}
		if d != nil {
			open = append(open, d)
		}
	}
	return func() {
		for _, d := range open {
			_ = d.Close() // the cache's next start removes what is left
		}
	}
}

// applyAndKeep is applyLayer, but writes the whole archive to draft and defers its contents.
func (p *imageWriter) applyAndKeep(ctx context.Context, r io.Reader, draft *blobcache.Derived, diffID string) (entries int64, err error) {
	archive := tarfile.NewReader(io.TeeReader(r, draft), p.tree.limits.archive())
	if entries, err = p.applyArchive(ctx, archive, localReader{archive, &localLayer{draft.File, diffID}}); err != nil {
		return entries, err
	}
	if err := draft.Commit(); err != nil { // r ends without an error only if it matches diffID
		return entries, fmt.Errorf("%w: %w", errNotKept, err)
	}
	return entries, nil
}
