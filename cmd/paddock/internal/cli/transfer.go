package cli

import (
	"fmt"
	"io"
	"sync"
	"time"
)

// Transfer shows the progress of an upload or a download: a bar on a terminal, and a line at the
// start and at the end elsewhere. It is safe for concurrent use.
type Transfer struct {
	mu          sync.Mutex
	line        ProgressLine
	what        string
	done, total int64
	drawn       time.Time
	ended       bool
}

// NewTransfer starts showing a transfer of total bytes on w.
func NewTransfer(w io.Writer, what string, total int64) *Transfer {
	t := &Transfer{line: NewProgressLine(w), what: what, total: max(total, 1)}
	t.draw("start")
	return t
}

// Write counts p as transferred.
func (t *Transfer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done += int64(len(p))
	if !t.ended && time.Since(t.drawn) >= 100*time.Millisecond {
		t.draw("start")
	}
	return len(p), nil
}

// End shows how far the transfer got.
func (t *Transfer) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	t.draw("end")
	t.line.End()
}

func (t *Transfer) draw(key string) {
	const mib = 1 << 20
	t.drawn = time.Now()
	t.line.Draw(int(min(t.done*100/t.total, 100)), key, fmt.Sprintf("%s: %.1f of %.1f MiB", t.what, float64(t.done)/mib, float64(t.total)/mib))
}
