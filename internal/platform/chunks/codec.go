package chunks

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A stored chunk that is shorter than its plain data is a zstd frame.
var (
	encoder = sync.OnceValues(func() (*zstd.Encoder, error) {
		return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(maxChunk), zstd.WithEncoderCRC(false))
	})
	decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
		return zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxChunk))
	})
)

var errDamaged = errors.New("damaged chunk")

// save stores a chunk. Unless compress is set, it compresses only data that is mostly zeros, such as the
// tables of a file system, because that takes little time.
func (s *Store) save(ctx context.Context, c chunk, data []byte, compress bool) error {
	if compress || bytes.Count(data, []byte{0}) > len(data)*2/3 {
		enc, err := encoder()
		if err != nil {
			return err
		}
		buf := buffers.Get().(*buffer)
		defer buffers.Put(buf)
		if packed := enc.EncodeAll(data, buf[:0]); len(packed) < len(data)*7/8 {
			data = packed
		}
	}
	return s.blobs.Set(ctx, c.sum.key(), data)
}

// load reads a chunk into b, which has its size. It returns errDamaged unless the CRC matches.
func (s *Store) load(ctx context.Context, c chunk, b []byte) error {
	err := s.loadUnchecked(ctx, c, b)
	if err == nil && checksum(b) != c.crc {
		return errDamaged
	}
	return err
}

// loadUnchecked is load for a caller that compares every byte.
func (s *Store) loadUnchecked(ctx context.Context, c chunk, b []byte) error {
	key := c.sum.key()
	data, size, err := s.blobs.Get(ctx, key)
	if err != nil {
		return err
	}
	defer data.Close()
	if size > c.size {
		return errDamaged
	}
	if err := s.readFull(ctx, key, data, b[:size]); err != nil {
		return err
	}
	if size < c.size {
		dec, err := decoder()
		if err != nil {
			return err
		}
		buf := buffers.Get().(*buffer)
		defer buffers.Put(buf)
		plain, err := dec.DecodeAll(b[:size], buf[:0])
		if err != nil || len(plain) != len(b) {
			return errDamaged
		}
		copy(b, plain)
	}
	return nil
}
