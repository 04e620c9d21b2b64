package chunks

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"
)

// A chunk ends after a block whose content says so. Data that moves by whole blocks, as it does in a file
// system, therefore yields the same chunks. Changing these numbers ends all sharing with stored files.
const (
	blockSize = 4 << 10
	minChunk  = 64 << 10
	maxChunk  = 1 << 20
	cutOdds   = 47 // one block in so many ends a chunk, which gives about 250 KiB

	readStep = minChunk
)

type buffer = [maxChunk]byte

var (
	buffers   = sync.Pool{New: func() any { return new(buffer) }}
	zeroBlock [blockSize]byte
)

func isZero(block []byte) bool { return bytes.Equal(block, zeroBlock[:len(block)]) }

// split returns the manifest of a file.
func (s *Store) split(ctx context.Context, r io.ReaderAt, size int64) (m manifest, err error) {
	var list []*chunk
	var hashers errgroup.Group
	hashers.SetLimit(workers)
	for offset := int64(0); offset < size && ctx.Err() == nil; {
		buf := buffers.Get().(*buffer)
		var data []byte
		if data, err = cut(r, offset, buf[:min(maxChunk, size-offset)]); err != nil {
			break
		}
		c := &chunk{offset: offset, size: int64(len(data))}
		list, offset = append(list, c), c.end()
		if isZero(data[:min(blockSize, len(data))]) {
			buffers.Put(buf)
			continue
		}
		c.crc = checksum(data) // while the data is in the processor's cache
		hashers.Go(func() error {
			s.identify(ctx, c, data)
			buffers.Put(buf)
			return nil
		})
	}
	_ = hashers.Wait() // they cannot fail
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		m = append(m, *c)
	}
	return m, ctx.Err()
}

// cut reads the chunk at offset into b. A chunk that starts with a block of zeros has only zeros. Such a
// block also ends a chunk, so that padding does not join unrelated data.
func cut(r io.ReaderAt, offset int64, b []byte) ([]byte, error) {
	hole := false
	for at := 0; at < len(b); at += blockSize {
		if at%readStep == 0 {
			if err := readAt(r, b[at:min(at+readStep, len(b))], offset+int64(at)); err != nil {
				return nil, err
			}
		}
		block := b[at:min(at+blockSize, len(b))]
		switch zero := isZero(block); {
		case at == 0:
			hole = zero
		case hole && !zero:
			return b[:at], nil
		case hole || at < minChunk:
		case zero:
			return b[:at], nil
		case checksum(block)%cutOdds == 0:
			return b[:at+len(block)], nil
		}
	}
	return b, nil
}

// forwardReader serves the reads of split from a stream: they may overlap, but their offsets never decrease.
type forwardReader struct {
	in     *bufio.Reader
	offset int64
}

func (r *forwardReader) ReadAt(b []byte, offset int64) (int, error) {
	if _, err := r.in.Discard(int(offset - r.offset)); err != nil {
		return 0, err
	}
	r.offset = offset
	data, err := r.in.Peek(len(b))
	return copy(b, data), err
}

func readAt(r io.ReaderAt, b []byte, offset int64) error {
	if n, err := r.ReadAt(b, offset); n < len(b) {
		return fmt.Errorf("read the file to store at byte %d: %w", offset+int64(n), err)
	}
	return nil
}
