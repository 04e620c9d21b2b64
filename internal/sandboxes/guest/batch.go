package guest

import (
	"sync"
	"time"
)

// Output that follows other output within batchTime is held for the rest of that time, unless it reaches batchSize.
const (
	batchTime = 25 * time.Millisecond
	batchSize = 4 << 10
)

// batcher joins small writes of a process, such as a test runner's dots. Under gVisor, sending each
// of them takes longer than many a test. It keeps the order between the streams.
type batcher struct {
	emit func(output, []byte)

	mu     sync.Mutex // is held during emit, so a slow subscriber holds up the readers
	from   output
	held   []byte
	sentAt time.Time
	timer  *time.Timer // is set while output is held
}

func (b *batcher) add(from output, data []byte) {
	if len(data) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if from.stderr != b.from.stderr || len(b.held)+len(data) > chunkSize {
		b.flushLocked()
	}
	b.from, b.held = from, append(b.held, data...)
	switch wait := min(batchTime, batchTime-time.Since(b.sentAt)); {
	case wait <= 0 || len(b.held) >= batchSize:
		b.flushLocked()
	case b.timer == nil:
		b.timer = time.AfterFunc(wait, b.flush)
	}
}

// flush sends the output that is held.
func (b *batcher) flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushLocked()
}

func (b *batcher) flushLocked() {
	if b.timer != nil {
		b.timer.Stop()
		b.timer = nil
	}
	if len(b.held) > 0 {
		b.emit(b.from, b.held)
		b.held, b.sentAt = b.held[:0], time.Now()
	}
}
