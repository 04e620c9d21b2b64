package source

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
)

// maxParallelFetches is the number of layers that Fetch downloads concurrently.
const maxParallelFetches = 4

// Cache stores verified layers. Package blobcache implements it, but needs Linux, while clients on any
// system read local images with this package.
type Cache interface {
	Pin(ctx context.Context, digest string, size int64, fetch func(context.Context, io.Writer) error) (CachedBlob, error)
}

// CachedBlob stays in its Cache until it is closed.
type CachedBlob = interface {
	Open() (io.ReadCloser, error)
	Close() error
}

// pinnedLayers keeps an image's layers in the cache between Fetch and Open.
type pinnedLayers struct {
	mu     sync.Mutex
	closed bool
	blobs  map[string]CachedBlob
}

// Open returns the compressed data of layer i, from the cache if there is one and otherwise from the
// image's origin. The digest and size are verified when the reader reaches EOF. If the content turns out to
// be invalid, call Cause to rule out a transfer error. A layer may be opened repeatedly and concurrently.
//
// Errors from Open or Read: fault.LayerDigest, ImageInvalid, RegistryUnavailable, RegistryRedirect,
// DiskFull, and LayerDamaged if the cached copy is corrupt, in which case the next Open downloads it again.
func (im *Image) Open(ctx context.Context, i int) (io.ReadCloser, error) {
	r, err := im.open(ctx, i)
	if err != nil {
		return nil, im.layerError(i, err)
	}
	l := im.Layers[i]
	d := &progressReader{Reader: r, Closer: r, ctx: ctx, report: func(bytes int64, complete bool) { im.progress.update(i, bytes, complete) }}
	if im.cache == nil && !im.verified {
		d.Reader = verify(r, l.Digest, l.Size)
	}
	d.wrapErr = func(err error) error {
		if errors.Is(err, fault.LayerDamaged) {
			err = errors.Join(err, im.pinned.drop(l.Digest))
		}
		return im.layerError(i, err)
	}
	return d, nil
}

// Files opens the layers if the caller has verified them and all are uncompressed files. Otherwise
// it returns nil. The caller closes them.
func (im *Image) Files(ctx context.Context) (files []*os.File, err error) {
	if !im.verified || im.cache != nil || slices.ContainsFunc(im.Layers, func(l Layer) bool { return l.Compression != None || l.Digest != l.DiffID }) {
		return nil, nil
	}
	for i, l := range im.Layers {
		r, err := im.origin.blob(ctx, l.Digest, l.Size)
		if f, ok := r.(*os.File); ok {
			files = append(files, f)
			continue
		}
		if err != nil {
			err = im.layerError(i, err)
		} else {
			err = r.Close()
		}
		for _, f := range files {
			err = errors.Join(err, f.Close())
		}
		return nil, err
	}
	for i, l := range im.Layers {
		im.progress.update(i, l.Size, true)
	}
	return files, nil
}

func (im *Image) open(ctx context.Context, i int) (io.ReadCloser, error) {
	if im.cache == nil {
		return im.origin.blob(ctx, im.Layers[i].Digest, im.Layers[i].Size)
	}
	b, err := im.pinLayer(ctx, i)
	if err != nil {
		return nil, err
	}
	return b.Open()
}

// layerError adds the image and the layer to err.
func (im *Image) layerError(i int, err error) error {
	return wrapImageError(im.Reference, wrapLayerError(i, im.Layers[i].Digest, err))
}

// Fetch downloads the layers that were not received yet into the cache, in parallel and base layer first. Without a
// cache it does nothing. Open may be called before or during Fetch.
func (im *Image) Fetch(ctx context.Context) error {
	if im.cache == nil {
		return nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelFetches)
	for i := range im.Layers {
		if im.progress.isComplete(i) {
			continue
		}
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			_, err := im.pinLayer(ctx, i)
			return im.layerError(i, err)
		})
	}
	return group.Wait()
}

// Omit counts layer i as received, because the caller has its content. Fetch then leaves it out.
func (im *Image) Omit(i int) { im.progress.update(i, im.Layers[i].Size, true) }

// pinLayer returns layer i from the cache, downloading it if necessary, and pins it until Close.
func (im *Image) pinLayer(ctx context.Context, i int) (CachedBlob, error) {
	l := im.Layers[i]
	b, err := im.pinned.get(l.Digest)
	if b == nil && err == nil {
		if b, err = im.cache.Pin(ctx, l.Digest, l.Size, im.fetcher(i)); err == nil {
			b, err = im.pinned.put(l.Digest, b)
		}
	}
	if err != nil {
		return nil, err
	}
	im.progress.update(i, l.Size, true)
	return b, nil
}

// fetcher returns the function that downloads layer i. The cache verifies the data.
func (im *Image) fetcher(i int) func(context.Context, io.Writer) error {
	return func(ctx context.Context, w io.Writer) error {
		r, err := im.origin.blob(ctx, im.Layers[i].Digest, im.Layers[i].Size)
		if err != nil {
			return err
		}
		counted := &progressReader{Reader: r, ctx: ctx, wrapErr: func(err error) error { return err }}
		counted.report = func(bytes int64, _ bool) { im.progress.update(i, bytes, false) }
		_, err = io.CopyBuffer(onlyWriter{w}, onlyReader{counted}, make([]byte, readAhead))
		return errors.Join(err, r.Close())
	}
}

// onlyReader and onlyWriter hide WriteTo and ReadFrom, so that io.CopyBuffer uses its buffer.
type (
	onlyReader struct{ io.Reader }
	onlyWriter struct{ io.Writer }
)

// Close releases the image's resources. Open readers of cached layers remain valid. Close is idempotent.
func (im *Image) Close() error {
	blobs, first := im.pinned.close()
	if !first {
		return nil
	}
	err := im.origin.close()
	for _, b := range blobs {
		err = errors.Join(err, b.Close())
	}
	return err
}

// get returns a pinned layer, or nil. After close it returns os.ErrClosed.
func (h *pinnedLayers) get(digest string) (CachedBlob, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, os.ErrClosed
	}
	return h.blobs[digest], nil
}

// put stores and returns b. If the layer is already pinned, it closes b and returns the existing blob.
func (h *pinnedLayers) put(digest string, b CachedBlob) (CachedBlob, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch first, ok := h.blobs[digest]; {
	case h.closed:
		return nil, errors.Join(os.ErrClosed, b.Close())
	case ok:
		return first, b.Close()
	}
	if h.blobs == nil {
		h.blobs = map[string]CachedBlob{}
	}
	h.blobs[digest] = b
	return b, nil
}

// drop discards a damaged layer, so that it is fetched again.
func (h *pinnedLayers) drop(digest string) error {
	h.mu.Lock()
	b := h.blobs[digest]
	delete(h.blobs, digest)
	h.mu.Unlock()
	if b == nil {
		return nil
	}
	return b.Close()
}

func (h *pinnedLayers) close() (blobs map[string]CachedBlob, first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	first, h.closed = !h.closed, true
	blobs, h.blobs = h.blobs, nil
	return blobs, first
}

// progress totals the bytes received for all layers.
type progress struct {
	mu       sync.Mutex
	report   func(bytes int64, layers int)
	received []int64
	complete []bool
	bytes    int64
	layers   int
}

func newProgress(report func(int64, int), layers int) *progress {
	return &progress{report: report, received: make([]int64, layers), complete: make([]bool, layers)}
}

func (p *progress) isComplete(i int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.complete[i]
}

// update records the number of bytes received for layer i. Reading or downloading a layer again does not
// count twice.
func (p *progress) update(i int, bytes int64, complete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	advanced, finished := bytes > p.received[i], complete && !p.complete[i]
	if advanced {
		p.bytes += bytes - p.received[i]
		p.received[i] = bytes
	}
	if finished {
		p.complete[i] = true
		p.layers++
	}
	if p.report != nil && (advanced || finished) {
		p.report(p.bytes, p.layers)
	}
}
