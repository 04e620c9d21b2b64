package source

import (
	"bufio"
	"errors"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
)

// readAhead is the size of the read buffer for a compressed layer.
const readAhead = 256 << 10

// Decompress returns the tar stream of a layer. Every read but the last fills its buffer, so use large
// buffers. It starts no goroutine. An error from r takes precedence over a decoding error.
//
// Errors: fault.LayerMediaType if the data does not use compression c, LayerArchive if it is corrupt or
// truncated, LayerTrailingBytes, LayerWindow and ImageRatio.
func Decompress(r io.Reader, c Compression, l Limits) (io.ReadCloser, error) {
	d := &decompressor{limits: l.WithDefaults()}
	d.in = &countingReader{src: r}
	d.buffered = bufio.NewReaderSize(d.in, readAhead)
	if err := d.start(c); err != nil {
		return nil, d.classifyError(err)
	}
	return d, nil
}

// countingReader counts the bytes read and records any error other than io.EOF.
type countingReader struct {
	src   io.Reader
	bytes int64
	err   error
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.src.Read(p)
	c.bytes += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		c.err = err
	}
	return n, err
}

// decompressor decodes a layer and enforces the limit on the compression ratio.
type decompressor struct {
	limits   Limits
	in       *countingReader
	buffered *bufio.Reader
	plain    io.Reader
	close    func()
	out      int64
	err      error
}

func (d *decompressor) start(c Compression) error {
	magic, err := d.buffered.Peek(compression.HeadSize)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if detected := compression.Detect(magic); detected != c {
		return fault.New(fault.LayerMediaType, "the media type specifies the compression %s, but the data has %s", c, detected)
	}
	switch c {
	case Gzip:
		m := &gzipReader{src: d.buffered}
		d.plain = m
		return m.next()
	case Zstd:
		z, err := zstd.NewReader(&frameReader{src: d.buffered, window: d.limits.Window},
			zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderMaxWindow(uint64(d.limits.Window)),
			// The decoder checks only this limit for single-segment frames.
			zstd.WithDecoderMaxMemory(uint64(d.limits.Window)))
		if err != nil {
			return err
		}
		d.plain, d.close = z, z.Close
	default:
		d.plain = d.buffered
	}
	return nil
}

// Read fills p unless the stream ends or fails.
func (d *decompressor) Read(p []byte) (n int, err error) {
	for n < len(p) && d.err == nil {
		k, err := d.plain.Read(p[n:])
		n += k
		d.out += int64(k)
		switch {
		case errors.Is(err, io.EOF):
			d.err = io.EOF
		case err != nil:
			d.err = d.classifyError(err)
		case d.exceedsRatio():
			d.err = fault.New(fault.ImageRatio, "%d bytes decompressed to %d, which exceeds the ratio limit of %d", d.consumed(), d.out, d.limits.Ratio)
		}
	}
	if n > 0 && errors.Is(d.err, io.EOF) {
		return n, nil
	}
	return n, d.err
}

// consumed returns the approximate number of compressed bytes decoded so far.
func (d *decompressor) consumed() int64 { return d.in.bytes - int64(d.buffered.Buffered()) }

func (d *decompressor) exceedsRatio() bool {
	return d.out > d.limits.Growth && d.out/d.limits.Ratio > d.consumed()
}

// classifyError converts a decoder error to a fault. An error from the underlying reader takes precedence.
func (d *decompressor) classifyError(err error) error {
	if d.in.err != nil {
		return d.in.err
	}
	switch {
	case errors.Is(err, fault.LayerMediaType), errors.Is(err, fault.LayerTrailingBytes), errors.Is(err, fault.LayerWindow), errors.Is(err, fault.LayerArchive):
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		err = fault.Wrap(fault.LayerWindow, err, "the limit is %d bytes", d.limits.Window)
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errTruncated
	default:
		err = fault.Wrap(fault.LayerArchive, err, "the compressed data is corrupt")
	}
	return Cause(d.in, err)
}

// Close releases the decoder. It does not close the underlying reader.
func (d *decompressor) Close() error {
	if d.close != nil {
		d.close()
		d.close = nil
	}
	if d.err == nil || errors.Is(d.err, io.EOF) {
		d.err = errors.New("read after close")
	}
	return nil
}

// gzipReader reads concatenated gzip members and rejects trailing data.
type gzipReader struct {
	src     *bufio.Reader
	gz      gzip.Reader
	started bool
}

// next starts the next member. It returns io.EOF at the end of the input.
func (m *gzipReader) next() (err error) {
	if _, err := m.src.Peek(1); err != nil {
		return err
	}
	err = m.gz.Reset(m.src)
	if err != nil && m.started {
		return fault.New(fault.LayerTrailingBytes, "trailing data after the gzip stream")
	}
	m.started = true
	m.gz.Multistream(false)
	return err
}

func (m *gzipReader) Read(p []byte) (int, error) {
	for {
		n, err := m.gz.Read(p)
		if !errors.Is(err, io.EOF) {
			return n, err
		}
		if err := m.next(); n > 0 || err != nil {
			return n, err
		}
	}
}
