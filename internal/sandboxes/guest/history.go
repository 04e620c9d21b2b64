package guest

import (
	"context"
	"sync"
)

const (
	// historySize is how much recent output a process keeps for later watchers.
	historySize = 256 << 10
	// watchedHistorySize replaces it while a watcher is connected, which can lag that far without a loss.
	watchedHistorySize = 1 << 20
	// maxHistoryCost bounds the memory of a history whose output alternates between the streams in tiny pieces.
	maxHistoryCost = 2 << 20
)

// history is the recent output of a process, which watchers read at their own pace. Unlike a subscriber,
// a watcher never blocks the process: new output displaces old. Unless the process is detached, has been
// watched or awaits its client, the history only counts bytes.
type history struct {
	mu       sync.Mutex
	output   backlog
	keep     bool // the process is detached, or has been watched
	awaited  bool // a client may reattach, and what it has not received yet is kept for watchers too
	watchers int
	changed  chan struct{} // closed at the next output; nil unless a watcher waits
}

// add appends output. It copies data unless shared is true, which promises that data will not change.
func (h *history) add(stderr bool, data []byte, shared bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := &h.output
	if !h.keep && !h.awaited {
		b.end += int64(len(data))
		b.begin = b.end
		return
	}
	if !shared {
		data = append([]byte(nil), data...)
	}
	b.add(stderr, data)
	if h.watchers > 0 {
		b.dropBefore(b.end - watchedHistorySize)
	} else {
		b.dropBefore(b.end - historySize)
	}
	for b.cost(b.begin) > maxHistoryCost {
		b.dropBefore(b.begin + int64(len(b.chunks[0].data)))
	}
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}

// delivered frees the output before offset, which the process's own client has received.
func (h *history) delivered(offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.keep {
		h.output.dropBefore(offset)
	}
}

// clientLeft notes that the process's own client will not reattach.
func (h *history) clientLeft() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.awaited = false
	if !h.keep {
		h.output.dropAll()
	}
}

// usage returns the memory that the output takes, and whether the process's own client may still reattach.
func (h *history) usage() (bytes int64, awaited bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.output.cost(h.output.begin), h.awaited
}

// discard frees the output of a process that has ended, unless a watcher is still reading it.
func (h *history) discard() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers == 0 {
		h.output.dropAll()
	}
}

// join adds a watcher, which must call leave. It returns the offsets between which output is kept. From
// now on the history keeps output, so that a watcher whose connection breaks can continue on another.
func (h *history) join() (begin, end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.keep = true
	h.watchers++
	return h.output.begin, h.output.end
}

func (h *history) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watchers--
}

// next waits for the output at offset, or for the oldest that is kept if that is later. It returns
// false when ctx ends, or when ended is closed and no output remains. The chunk then has only an offset.
func (h *history) next(ctx context.Context, offset int64, ended <-chan struct{}) (chunk, bool) {
	for final := false; ; {
		c, changed := h.peek(offset)
		if changed == nil || final {
			return c, changed == nil
		}
		select {
		case <-changed:
		case <-ended:
			final = true // Output may have arrived since the peek.
		case <-ctx.Done():
			return c, false
		}
	}
}

// peek is next without the wait. If there is no output yet, it returns a channel that announces some.
func (h *history) peek(offset int64) (chunk, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := chunk{offset: max(offset, h.output.begin)}
	if c.offset < h.output.end {
		c.stderr, c.data = h.output.at(c.offset)
		return c, nil
	}
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	return c, h.changed
}
