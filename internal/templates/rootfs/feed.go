package rootfs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/blobcache"
)

const (
	feedBuffer = 128 << 10
	feedRing   = 8 // buffers per layer
	// maxDecoders bounds memory use: each layer being decoded needs a ring and the decoder's own buffers.
	maxDecoders = 16
)

// ring is a pool of buffers, used by one layer at a time.
type ring chan []byte

// feeds decodes layers concurrently for a single consumer that reads them in order. A layer ahead of the
// consumer is spooled to disk so that its decoder never blocks. The current layer is streamed directly.
// Memory use does not depend on layer sizes.
type feeds struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	wg       sync.WaitGroup
	rings    chan ring // a layer holds one while it is decoded
	dir      string    // directory for spool files
	maxBytes int64     // limit on the decoded size of all layers
	total    atomic.Int64
	list     []*feed
}

// feed carries one layer's archive from its decoder to the consumer.
type feed struct {
	group     *feeds
	layer     layerSource
	ring      ring
	filled    chan []byte   // buffers from the decoder
	ready     chan []byte   // buffers for the consumer, once it has caught up
	caughtUp  chan struct{} // closed when the consumer has caught up
	started   chan struct{} // closed when decoding starts
	direct    chan struct{} // closed when spooling stops
	streaming bool          // the consumer must release the ring; set before direct is closed
	spool     spool
	sum       string // SHA-256 of the complete archive
	size      int64
	err       error // set before ready is closed

	// Consumer state.
	off                int64  // read offset in the spool
	unread             []byte // unread part of buf
	buf                []byte // current ring buffer
	signaled, released bool
	abandoned          atomic.Bool
}

// layerSource describes a layer and opens its archive.
type layerSource struct {
	digest string // sha256:hex of the compressed blob
	size   int64
	diffID string // digest of the uncompressed archive
	open   func(ctx context.Context) (archiveReader, error)

	unpacked *blobcache.Derived // the verified archive, if the cache has it
	draft    *blobcache.Derived // otherwise where to keep it; may be nil
}

// archiveReader reads the decompressed archive of a layer.
type archiveReader interface {
	io.ReadCloser
	// Cause returns the root cause of err: the blob's verification error if the blob is corrupt, and
	// otherwise err.
	Cause(err error) error
}

// errAbandoned stops the decoding of a layer that the consumer rejected.
var errAbandoned = errors.New("the layer was abandoned")

// newFeeds starts decoding. The caller must close the result.
func newFeeds(ctx context.Context, layers []layerSource, dir string, maxBytes int64) *feeds {
	f := &feeds{dir: dir, maxBytes: maxBytes}
	f.ctx, f.cancel = context.WithCancelCause(ctx)
	n := decoders(len(layers))
	f.rings = make(chan ring, n)
	for range n {
		f.rings <- newRing()
	}
	for _, l := range layers {
		f.list = append(f.list, &feed{
			group: f, layer: l, filled: make(chan []byte, feedRing), ready: make(chan []byte, feedRing),
			caughtUp: make(chan struct{}), started: make(chan struct{}), direct: make(chan struct{}),
		})
	}
	f.wg.Go(f.start)
	return f
}

// decoders returns the number of layers to decode concurrently.
func decoders(layers int) int { return min(runtime.GOMAXPROCS(0), layers, maxDecoders) }

func newRing() ring {
	r := make(ring, feedRing)
	for range feedRing {
		r <- make([]byte, feedBuffer)
	}
	return r
}

// start starts the layers in order as rings become available.
func (f *feeds) start() {
	for _, layer := range f.list {
		select {
		case <-f.ctx.Done():
			return
		case layer.ring = <-f.rings:
		}
		close(layer.started)
		f.wg.Go(layer.decode)
		f.wg.Go(layer.drain)
	}
}

// close stops all decoders, waits for them and removes the spool files.
func (f *feeds) close() error {
	f.cancel(context.Canceled)
	f.wg.Wait()
	var errs []error
	for _, layer := range f.list {
		errs = append(errs, layer.spool.close())
	}
	return errors.Join(errs...)
}

// decode fills buffers with the layer's archive.
func (f *feed) decode() {
	defer close(f.filled)
	r, err := f.layer.open(f.group.ctx)
	if err != nil {
		f.err = err
		return
	}
	if f.err = f.fill(r); f.err != nil && f.group.ctx.Err() == nil {
		f.err = r.Cause(f.err)
	}
	if closeErr := r.Close(); f.err == nil {
		f.err = closeErr
	}
}

func (f *feed) fill(r io.Reader) error {
	for {
		var b []byte
		select {
		case <-f.group.ctx.Done():
			return context.Cause(f.group.ctx)
		case b = <-f.ring:
		}
		if f.abandoned.Load() {
			f.ring <- b
			return errAbandoned
		}
		n, err := readSome(r, b[:feedBuffer])
		if f.group.total.Add(int64(n)) > f.group.maxBytes {
			return fault.New(fault.ImageBytes, "the image's decompressed layers exceed %d bytes; the limit is image_limits.file_mib", f.group.maxBytes)
		}
		if n == 0 {
			f.ring <- b
		} else {
			f.filled <- b[:n]
		}
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF is a failure
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// readSome reads until b is full or an error occurs.
func readSome(r io.Reader, b []byte) (n int, err error) {
	for empty := 0; n < len(b) && err == nil; {
		var m int
		if m, err = r.Read(b[n:]); m > 0 {
			n, empty = n+m, 0
		} else if empty++; empty > 100 && err == nil {
			err = io.ErrNoProgress
		}
	}
	return n, err
}

// drain hashes and forwards the decoded data. It sets f.err before closing ready.
func (f *feed) drain() {
	h := sha256.New()
	if err := f.forward(h); err != nil {
		f.group.cancel(err)
		for b := range f.filled { // the decoder must not wait for a buffer
			f.ring <- b
		}
		f.err = err
	} else if f.err == nil {
		f.err = f.verify(hex.EncodeToString(h.Sum(nil)))
	}
	close(f.ready)
	if !f.streaming {
		close(f.direct)
		f.group.rings <- f.ring
	}
}

// forward delivers buffers until the decoder finishes.
func (f *feed) forward(h io.Writer) error {
	caughtUp := f.caughtUp
	for {
		select {
		case <-caughtUp:
			caughtUp, f.streaming = nil, true
			close(f.direct)
		case b, ok := <-f.filled:
			if !ok {
				return nil
			}
			_, _ = h.Write(b) // hash writes never fail
			f.size += int64(len(b))
			if err := f.deliver(b); err != nil {
				return err
			}
		}
	}
}

// deliver sends a buffer to the consumer or the spool.
func (f *feed) deliver(b []byte) error {
	if f.streaming {
		select {
		case f.ready <- b:
			return nil
		case <-f.group.ctx.Done():
			f.ring <- b
			return context.Cause(f.group.ctx)
		}
	}
	err := f.spool.write(f.group.dir, b)
	f.ring <- b
	return err
}

func (f *feed) verify(sum string) error {
	f.sum = sum
	if "sha256:"+sum != f.layer.diffID {
		return fault.New(fault.LayerDigest, "its archive has sha256 %s, the config says %s", sum, f.layer.diffID)
	}
	return nil
}

// Read reads the archive. Layers must be read in order. Read returns io.EOF only if the complete archive
// matches the diff ID in the image config.
func (f *feed) Read(p []byte) (int, error) {
	for len(f.unread) == 0 {
		n, err := f.next(p)
		if n > 0 || err != nil {
			return n, err
		}
	}
	n := copy(p, f.unread)
	f.unread = f.unread[n:]
	return n, nil
}

// next reads from the spool into p, or takes the next buffer.
func (f *feed) next(p []byte) (int, error) {
	if f.buf != nil {
		f.ring <- f.buf
		f.buf = nil
	}
	if err := f.waitStarted(); err != nil {
		return 0, err
	}
	if n, err := f.spool.read(p, f.off); n > 0 || err != nil {
		f.off += int64(n)
		return n, err
	}
	if !f.signaled {
		f.signaled = true
		close(f.caughtUp)
		<-f.direct // brief, because forward blocks only on disk writes
		return 0, nil
	}
	select {
	case b, ok := <-f.ready:
		if !ok {
			return 0, f.finish()
		}
		f.unread, f.buf = b, b
		return 0, nil
	case <-f.group.ctx.Done():
		return 0, context.Cause(f.group.ctx)
	}
}

func (f *feed) waitStarted() error {
	select {
	case <-f.started:
		return nil
	case <-f.group.ctx.Done():
		return context.Cause(f.group.ctx)
	}
}

// finish releases the ring and returns the layer's final error.
func (f *feed) finish() error {
	if f.streaming && !f.released {
		f.released = true
		f.group.rings <- f.ring
	}
	if f.err != nil {
		return f.err
	}
	return io.EOF
}

// cause returns the root cause of an error that the consumer hit in this layer. The reason for a
// cancellation and a digest mismatch both take precedence over the errors that they provoke.
func (f *feed) cause(err error) error {
	switch stopped := context.Cause(f.group.ctx); {
	case stopped != nil && fault.Of(err).Class == fault.ClassCancelled:
		return stopped
	case stopped != nil || fault.Of(err).Class != fault.ClassInvalid:
		return err
	}
	f.abandoned.Store(true)
	f.off = f.spool.written.Load()
	_, layerErr := io.Copy(io.Discard, onlyRead{f})
	if layerErr == nil || errors.Is(layerErr, errAbandoned) || fault.Of(layerErr) == fault.Internal || f.group.ctx.Err() != nil {
		return err
	}
	return layerErr
}

// onlyRead hides all methods except Read.
type onlyRead struct{ io.Reader }
