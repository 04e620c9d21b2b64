// Package directio writes large files without the page cache, which saves a copy and its memory.
package directio

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// LargeImage is the size from which hosts mount an image with direct I/O, so that its pages are cached only once.
// The pages of a smaller image's file are worth their memory: unlike those of its mount, they stay after the
// last sandbox has ended.
const LargeImage = 256 << 20

// Writer writes to a file with O_DIRECT where the file system and the alignment allow that, and
// otherwise normally. It is safe for concurrent use. Nothing may read the file meanwhile, and the
// file must still be synced. A buffer must not change during its write, or Btrfs may store a wrong checksum.
type Writer struct {
	plain  *os.File
	direct *os.File // may be nil
}

// NewWriter returns a Writer of f, which must still have its name. Close leaves f open.
func NewWriter(f *os.File) *Writer {
	direct, _ := os.OpenFile(f.Name(), os.O_WRONLY|unix.O_DIRECT, 0) // nil on failure, so all writes are normal
	return &Writer{plain: f, direct: direct}
}

// WriteAt implements io.WriterAt.
func (w *Writer) WriteAt(b []byte, off int64) (int, error) {
	if w.direct != nil {
		if n, err := w.direct.WriteAt(b, off); !errors.Is(err, unix.EINVAL) {
			return n, err
		}
	}
	return w.plain.WriteAt(b, off)
}

// Close releases the Writer.
func (w *Writer) Close() error {
	if w.direct == nil {
		return nil
	}
	return w.direct.Close()
}
