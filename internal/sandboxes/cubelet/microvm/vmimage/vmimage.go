// Package vmimage reads and writes the files of a saved virtual machine. What QEMU has written is untrusted.
package vmimage

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
)

// Allocated returns the disk space of a file; 0 if there is none.
func Allocated(path string) int64 {
	var st unix.Stat_t
	_ = unix.Stat(path, &st) // leaves 0 blocks
	return st.Blocks * 512
}

// Copy copies a file with its holes.
func Copy(ctx context.Context, to, from string) error {
	return derive(to, from, func(out, in *os.File, size int64) error { return sparse.Copy(ctx, out, in, size) })
}

// derive creates the file to, and lets write fill it from the file from, which has size bytes.
func derive(to, from string, write func(out, in *os.File, size int64) error) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(out, in, info.Size()), out.Close())
}

// blockBytes is the unit of checksums, and the size of an overlay's clusters.
const blockBytes = 1 << blockBits

const blockBits = 16

var zeros [blockBytes]byte

func isZero(block []byte) bool { return bytes.Equal(block, zeros[:len(block)]) }

// readBlock fills block from an offset, with zeros beyond the end of f.
func readBlock(f *os.File, block []byte, offset int64) error {
	n, err := f.ReadAt(block, offset)
	clear(block[n:])
	return ignore.Error(err, io.EOF)
}
