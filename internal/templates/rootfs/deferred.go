package rootfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"sort"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/directio"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

// An image's SHA-256 starts with the superblock, which is written last, so a streamed image must be reread
// to hash it. Layers that are verified, uncompressed files avoid this: their headers alone determine the
// layout, and copying the contents is deferred. The imageWriter's file then holds only metadata and
// injected files, and a single pass reads, hashes and writes the final image.

// localLayer is a layer whose contents can be deferred.
type localLayer struct {
	file   *os.File
	diffID string
}

// deferred locates file contents that have not been copied out of their layer.
type deferred struct {
	data   uint32 // index in imageWriter.data
	layer  *localLayer
	offset int64
}

// applyLocalLayer is applyLayer for a layer whose contents can be deferred.
func (p *imageWriter) applyLocalLayer(ctx context.Context, layer *localLayer, size int64) (entries int64, err error) {
	archive := tarfile.NewReaderAt(layer.file, size, p.tree.limits.archive())
	return p.applyArchive(ctx, archive, localReader{archive, layer})
}

// localReader reads the current entry of a localLayer.
type localReader struct {
	*tarfile.Reader
	layer *localLayer
}

// fill writes or defers the contents of d, which must be the next item added to p.data.
func (p *imageWriter) fill(d ext4.Data, e *tarfile.Entry, r io.Reader) error {
	from, ok := r.(localReader)
	if !ok || e.Segments != nil || e.Size == 0 {
		p.flush.wrote(p.file, d.Blocks()*blockSize)
		return p.out.Copy(d, r)
	}
	p.w.Defer(d)
	p.deferred = append(p.deferred, deferred{data: max(1, p.data.end()), layer: from.layer, offset: from.Offset()})
	return nil
}

// pruneDeferred discards deferred contents that no file references, so they read as zeros.
func (p *imageWriter) pruneDeferred() {
	if len(p.deferred) > 0 {
		live := p.liveData()
		p.deferred = slices.DeleteFunc(p.deferred, func(d deferred) bool { return live[d.data/64]>>(d.data%64)&1 == 0 })
	}
}

// deferredPart maps the image range [start, stop) to the offset from in a layer.
type deferredPart struct {
	layer             *localLayer
	from, start, stop int64
}

// deferredIn returns the deferred contents between two offsets of the image, in order.
func (p *imageWriter) deferredIn(off, end int64) iter.Seq[deferredPart] {
	return func(yield func(deferredPart) bool) {
		first := sort.Search(len(p.deferred), func(i int) bool {
			d := p.data.at(p.deferred[i].data)
			return d.Offset()+d.Size() > off
		})
		for _, item := range p.deferred[first:] {
			d := p.data.at(item.data)
			start, stop := max(off, d.Offset()), min(end, d.Offset()+d.Size())
			if start >= end || !yield(deferredPart{item.layer, item.offset + start - d.Offset(), start, stop}) {
				return
			}
		}
	}
}

// hasWritten reports whether p.file may contain data, rather than a hole, in [off, end).
func (p *imageWriter) hasWritten(off, end int64) bool {
	data, err := unix.Seek(int(p.file.Fd()), off, unix.SEEK_DATA)
	return !errors.Is(err, unix.ENXIO) && (err != nil || data < end)
}

// ReadAt reads the image with its deferred contents. Beyond what was written, it reads zeros.
func (p *imageWriter) ReadAt(b []byte, off int64) (int, error) {
	end := off + int64(len(b))
	filled := off               // b is valid up to here, apart from deferred contents
	if p.hasWritten(off, end) { // reading a hole would fill the page cache with zeros
		n, err := p.file.ReadAt(b, off)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		filled += int64(n)
	}
	for part := range p.deferredIn(off, end) {
		clear(b[min(filled, part.start)-off : part.start-off])
		filled = max(filled, part.stop)
		if _, err := part.layer.file.ReadAt(b[part.start-off:part.stop-off], part.from); err != nil {
			return 0, fmt.Errorf("read layer %s: %v", part.layer.diffID, err) //nolint:errorlint // io.EOF is not the image's end
		}
	}
	clear(b[filled-off:])
	return len(b), nil
}

func (b *build) chunkSum(chunk []byte, off int64) string {
	return b.known.sum(b.tenant, b.writer, chunk, off)
}

// assemble writes the finished image, with its deferred contents, to a new file.
func (b *build) assemble(ctx context.Context, r *Receipt) (file string, err error) {
	f, err := b.create("assembled")
	if err != nil {
		return "", err
	}
	if err := f.Truncate(r.SizeBytes); err != nil {
		return "", diskFault(err, b.dir)
	}
	var to io.WriterAt = &flushedFile{file: f, flush: b.writer.flush}
	if b.uncached {
		direct := directio.NewWriter(f)
		defer direct.Close() // Sync reports write errors
		to = direct
	}
	s, err := copyAndSum(ctx, to, io.Discard, b.writer, r.SizeBytes, b.chunkSum)
	if err == nil {
		err = f.Sync()
	}
	r.SHA256, r.Chunks = s.SHA256, s.Chunks
	return f.Name(), diskFault(err, b.dir)
}
