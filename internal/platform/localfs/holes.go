package localfs

import (
	"bytes"
	"iter"
	"os"
)

// zeroBlock has the size of the smallest hole on common file systems.
var zeroBlock [4096]byte

// DataRuns takes the part of a file that begins at offset, and yields what is left of it without its
// blocks of zeros. Each run comes with its own offset in the file.
func DataRuns(offset int64, part []byte) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		start := 0
		for at := 0; at < len(part); {
			toBoundary := len(zeroBlock) - int((offset+int64(at))%int64(len(zeroBlock)))
			end := min(len(part), at+toBoundary)
			if bytes.Equal(part[at:end], zeroBlock[:end-at]) {
				if start < at && !yield(offset+int64(start), part[start:at]) {
					return
				}
				start = end
			}
			at = end
		}
		if start < len(part) {
			yield(offset+int64(start), part[start:])
		}
	}
}

// SparseWriter fills an empty regular file. It skips blocks of zeros, which become holes if the file
// system supports them. Call Finish after the last write.
type SparseWriter struct {
	File *os.File

	size    int64 // bytes received
	written int64 // bytes that were not skipped
	end     int64 // offset after the last byte that was not skipped
}

func (w *SparseWriter) Write(p []byte) (int, error) {
	for offset, run := range DataRuns(w.size, p) {
		if _, err := w.File.WriteAt(run, offset); err != nil {
			return int(offset - w.size), err
		}
		w.written += int64(len(run))
		w.end = offset + int64(len(run))
	}
	w.size += int64(len(p))
	return len(p), nil
}

// Finish gives the file its full length, which it lacks if it ends in zeros.
func (w *SparseWriter) Finish() error {
	if w.end == w.size {
		return nil
	}
	return w.File.Truncate(w.size)
}

// Skipped reports whether the file may have a hole.
func (w *SparseWriter) Skipped() bool { return w.size-w.written >= int64(len(zeroBlock)) }
