package source

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
)

// frameReader feeds zstd frames to a decoder and tracks their boundaries. On its own, the decoder treats up
// to three trailing bytes as a clean EOF, and allocates a window before its size can be checked.
type frameReader struct {
	src    *bufio.Reader
	window int64

	remaining   int   // bytes remaining in the current section
	stage       stage // kind of the next section
	hasChecksum bool  // whether the frame ends with a checksum
}

// stage identifies a kind of section in a zstd stream.
type stage uint8

const (
	atFrame stage = iota
	atBlock
	atChecksum
)

// errTruncated replaces io.ErrUnexpectedEOF, which the decoder treats as a clean EOF at a frame boundary.
var errTruncated = fault.New(fault.LayerArchive, "the compressed data is truncated")

const (
	frameHeader = 18 // maximum bytes: magic, descriptor, window, dictionary, size
	blockHeader = 3
	blockRLE    = 1
)

func (f *frameReader) Read(p []byte) (int, error) {
	for f.remaining == 0 {
		if err := f.next(); err != nil {
			return 0, err
		}
	}
	n, err := f.src.Read(p[:min(len(p), f.remaining)])
	f.remaining -= n
	if errors.Is(err, io.EOF) {
		err = errTruncated // EOF inside a section
	}
	return n, err
}

// next determines the length of the next section.
func (f *frameReader) next() error {
	switch f.stage {
	case atFrame:
		return f.frame()
	case atBlock:
		return f.block()
	}
	f.remaining, f.stage = 4, atFrame
	return nil
}

// frame parses a frame header, or discards a skippable frame.
func (f *frameReader) frame() error {
	b, err := f.src.Peek(frameHeader)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	switch {
	case len(b) == 0:
		return io.EOF
	case compression.Detect(b) != Zstd:
		return fault.New(fault.LayerTrailingBytes, "trailing data after the zstd stream")
	case b[0]&0xf0 == 0x50: // the first byte of a skippable frame
		return f.skip()
	case len(b) < 6:
		return errTruncated
	}
	head := b[4]
	single := head&(1<<5) != 0
	f.hasChecksum = head&(1<<2) != 0
	dictionary := [...]int{0, 1, 2, 4}[head&3]
	size := [...]int{0, 2, 4, 8}[head>>6]
	if single && size == 0 {
		size = 1
	}
	n := 5
	if !single {
		n++
	}
	if len(b) < n+dictionary+size {
		return errTruncated
	}
	if dictionary > 0 && littleEndian(b[n:n+dictionary]) != 0 {
		return fault.New(fault.LayerMediaType, "its zstd stream needs a dictionary")
	}
	window := littleEndian(b[n+dictionary : n+dictionary+size])
	if !single {
		base := uint64(1) << (10 + b[5]>>3)
		window = base + base/8*uint64(b[5]&7)
	}
	if window > uint64(f.window) {
		return fault.New(fault.LayerWindow, "its zstd stream needs a window of %d bytes, the limit is %d", window, f.window)
	}
	f.remaining, f.stage = n+dictionary+size, atBlock
	return nil
}

// littleEndian decodes an integer of up to eight bytes.
func littleEndian(b []byte) uint64 {
	var all [8]byte
	copy(all[:], b)
	return binary.LittleEndian.Uint64(all[:])
}

// skip discards a skippable frame without allocating its declared size.
func (f *frameReader) skip() error {
	b, err := f.src.Peek(8)
	if len(b) < 8 {
		if errors.Is(err, io.EOF) {
			err = errTruncated
		}
		return err
	}
	n := int64(8) + int64(binary.LittleEndian.Uint32(b[4:]))
	_, err = io.CopyN(io.Discard, f.src, n)
	if errors.Is(err, io.EOF) {
		err = errTruncated
	}
	return err
}

func (f *frameReader) block() error {
	b, err := f.src.Peek(blockHeader)
	if len(b) < blockHeader {
		if errors.Is(err, io.EOF) {
			err = errTruncated
		}
		return err
	}
	head := littleEndian(b)
	size := int(head >> 3)
	if head>>1&3 == blockRLE {
		size = 1
	}
	f.remaining = blockHeader + size
	if head&1 != 0 { // last block of the frame
		f.stage = atFrame
		if f.hasChecksum {
			f.stage = atChecksum
		}
	}
	return nil
}
