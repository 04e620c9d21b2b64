package rootfs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"strconv"

	"golang.org/x/sync/errgroup"
)

// ChunkSize is the size of the individually hashed chunks of an image. The last chunk may be shorter.
const ChunkSize = 512 << 10

// Sums holds the checksums of an image and its chunks.
type Sums struct {
	SHA256 string
	Size   int64
	// Chunks holds the hex SHA-256 of each chunk. A run of N all-zero chunks is encoded as the single
	// element "zeros*N".
	Chunks []string
}

const (
	sumWorkers    = 8 // enough to keep the disk busy while others hash
	zeroRunPrefix = "zeros*"
)

var zeroChunk [ChunkSize]byte

// SumImage reads an image of size bytes once and returns its sums.
func SumImage(ctx context.Context, r io.ReaderAt, size int64) (Sums, error) {
	return copyAndSum(ctx, nil, io.Discard, r, size, func(b []byte, _ int64) string { return chunkSum(b) })
}

// copyAndSum is like SumImage, but also writes non-zero chunks to w if w is not nil, and all to tee. Workers
// process chunks round-robin and serialize only on the whole-image hash and tee.
func copyAndSum(ctx context.Context, w io.WriterAt, tee io.Writer, r io.ReaderAt, size int64, sumOf func(chunk []byte, off int64) string) (Sums, error) {
	whole, list := sha256.New(), chunkList{}
	turns := make([]chan struct{}, sumWorkers)
	for i := range turns {
		turns[i] = make(chan struct{}, 1)
	}
	turns[0] <- struct{}{}
	group, ctx := errgroup.WithContext(ctx)
	for i := range int64(sumWorkers) {
		group.Go(func() error {
			buffer := make([]byte, ChunkSize)
			for off := i * ChunkSize; off < size; off += sumWorkers * ChunkSize {
				b := buffer[:min(ChunkSize, size-off)]
				if n, err := r.ReadAt(b, off); n < len(b) {
					return errors.Join(err, io.ErrUnexpectedEOF)
				}
				sum := sumOf(b, off)
				select {
				case <-turns[i]:
				case <-ctx.Done():
				}
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				_, _ = whole.Write(b)
				if _, err := tee.Write(b); err != nil {
					return err
				}
				list.add(sum)
				turns[(i+1)%sumWorkers] <- struct{}{}
				if w == nil || sum == "" {
					continue
				}
				if _, err := w.WriteAt(b, off); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := group.Wait()
	list.flush()
	return Sums{SHA256: hex.EncodeToString(whole.Sum(nil)), Size: size, Chunks: list.sums}, err
}

// chunkSum returns the hex SHA-256 of a chunk, or "" if it is all zeros.
func chunkSum(b []byte) string {
	if bytes.Equal(b, zeroChunk[:len(b)]) {
		return ""
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// chunkList collects the sums of chunks.
type chunkList struct {
	sums  []string
	zeros int
}

func (l *chunkList) add(sum string) {
	if sum == "" {
		l.zeros++
		return
	}
	l.flush()
	l.sums = append(l.sums, sum)
}

// flush appends the pending run of zero chunks.
func (l *chunkList) flush() {
	if l.zeros > 0 {
		l.sums = append(l.sums, zeroRunPrefix+strconv.Itoa(l.zeros))
		l.zeros = 0
	}
}
