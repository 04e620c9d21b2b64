package rootfs

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// writebackBytes is the amount of dirty data that triggers writeback.
const writebackBytes = 8 << 20

// flusher starts writeback during the build to shorten the final fsync. It is only an optimization.
type flusher struct {
	disabled bool
	dirty    int64
	hint     chan *os.File
	done     chan struct{}
}

func newFlusher() *flusher {
	f := &flusher{hint: make(chan *os.File, 1), done: make(chan struct{})}
	go func() {
		defer close(f.done)
		for file := range f.hint {
			_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // only a hint
		}
	}()
	return f
}

// wrote records a write of n bytes.
func (f *flusher) wrote(file *os.File, n int64) {
	if f.dirty += n; f.dirty < writebackBytes || f.disabled {
		return
	}
	select {
	case f.hint <- file:
		f.dirty = 0
	default: // writeback is already pending
	}
}

// stop waits until the file is no longer in use.
func (f *flusher) stop() {
	close(f.hint)
	<-f.done
}

// flushedFile reports its writes to a flusher. It is safe for concurrent use.
type flushedFile struct {
	mu    sync.Mutex
	file  *os.File
	flush *flusher
}

func (f *flushedFile) WriteAt(b []byte, off int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.file.WriteAt(b, off)
	f.flush.wrote(f.file, int64(n))
	return n, err
}
