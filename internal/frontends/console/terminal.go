package console

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// outputWindow is how far a shell's output may be ahead of what the browser has drawn, and how
	// much of it is kept for a reconnect.
	outputWindow = 256 << 10
	// maxPendingInput bounds what waits for a program that does not read.
	maxPendingInput = 4 << 20

	maxTerminalsPerSession = 32
	maxTerminalsPerKey     = 128 // or one key's sessions could take every terminal
	maxTerminals           = 1024
)

// terminal buffers the input and output of one shell, so that the shell outlives a WebSocket. The
// shell's exec reads and writes it. Offsets count output bytes from the shell's start.
type terminal struct {
	id, sessionToken, key, sandboxID string
	tenant                           string
	hangUp                           context.CancelFunc

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change of the fields below
	pid     uint32        // 0 until the shell has started
	command string        // its ID in the sandbox; empty if it cannot be reattached
	input   []byte
	output  []byte // the bytes before total; appending never overwrites one
	total   int64
	acked   int64
	closed  bool   // the exec has been cancelled or has ended
	failure error  // of the exec
	last    *frame // how the shell ended

	viewers     int                // how many have attached
	evictViewer context.CancelFunc // of the latest
	grace       *time.Timer        // hangs up while no viewer is attached
}

// name is what a browser presents to resume the shell. With the command's ID in it, any master can
// do that. It needs t.mu.
func (t *terminal) name() string {
	if t.command == "" {
		return t.id
	}
	return t.id + "." + t.signature(t.command) + "." + t.command
}

// signature ties a name to its session, whose token pages cannot read.
func (t *terminal) signature(command string) string {
	mac := hmac.New(sha256.New, []byte(t.sessionToken))
	mac.Write([]byte(t.id + " " + t.sandboxID + " " + command))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// adopt gives a new terminal the identity in name, and reports whether name is valid for it.
func (t *terminal) adopt(name string) bool {
	parts := strings.SplitN(name, ".", 3)
	if len(parts) != 3 {
		return false
	}
	t.id, t.command = parts[0], parts[2]
	return hmac.Equal([]byte(parts[1]), []byte(t.signature(t.command)))
}

// setPosition records where a connection to the shell continues.
func (t *terminal) setPosition(at client.ExecPosition) {
	t.update(func() {
		if t.command = at.CommandID; at.Offset != t.total {
			t.output, t.total, t.acked = nil, at.Offset, at.Offset
		}
	})
}

// update makes a change and wakes those who wait.
func (t *terminal) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
	t.wake()
}

func (t *terminal) wake() {
	close(t.changed)
	t.changed = make(chan struct{})
}

// await returns when ready, which it calls with the lock held, reports true.
func (t *terminal) await(ctx context.Context, ready func() bool) error {
	for {
		t.mu.Lock()
		done, changed := ready(), t.changed
		t.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Write takes the shell's output. It blocks while the window is full.
func (t *terminal) Write(p []byte) (n int, err error) {
	_ = t.await(context.Background(), func() bool { // closed ends the wait
		if t.closed {
			err = io.ErrClosedPipe
			return true
		}
		if part := min(len(p)-n, outputWindow-int(t.total-t.acked)); part > 0 {
			t.output = append(t.output, p[n:n+part]...)
			t.output = t.output[max(0, len(t.output)-outputWindow):]
			t.total += int64(part)
			n += part
			t.wake()
		}
		return n == len(p)
	})
	return n, err
}

// Read gives the shell its input.
func (t *terminal) Read(p []byte) (n int, err error) {
	_ = t.await(context.Background(), func() bool { // closed ends the wait
		if t.closed {
			err = io.ErrClosedPipe
			return true
		}
		n = copy(p, t.input)
		t.input = t.input[n:]
		return n > 0
	})
	return n, err
}

// send queues input. It never blocks, because acknowledgements arrive on the same connection; like
// a tty, it drops what does not fit.
func (t *terminal) send(p []byte) {
	t.update(func() {
		if len(t.input)+len(p) <= maxPendingInput {
			t.input = append(t.input, p...)
		}
	})
}

func (t *terminal) acknowledge(offset int64) {
	t.update(func() { t.acked = min(max(t.acked, offset), t.total) })
}

func (t *terminal) oldest() int64 { return t.total - int64(len(t.output)) }

// holds reports whether the terminal can continue from offset. It cannot if the browser has been
// with another master since.
func (t *terminal) holds(offset int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.command == "" || offset <= t.total && !errors.Is(t.failure, fault.StateConflict)
}

// next waits for output at offset or, after the last of it, for the frame that ends the terminal.
func (t *terminal) next(ctx context.Context, offset int64) (output []byte, last *frame, err error) {
	err = t.await(ctx, func() bool {
		// Only an evicted viewer, or one that acknowledged what it never got, is behind the oldest byte.
		if output = t.output[max(0, offset-t.oldest()):]; len(output) == 0 {
			last = t.last
		}
		return len(output) > 0 || last != nil
	})
	return output, last, err
}

// attach makes the caller the only viewer, and returns the offset nearest to the wanted one from
// which output is available. After detach, the shell is hung up unless a viewer attaches within grace.
func (t *terminal) attach(wanted int64, evict context.CancelFunc, grace time.Duration) (offset int64, detach func()) {
	var number int
	t.update(func() {
		if t.evictViewer != nil {
			t.evictViewer()
		}
		if t.grace != nil {
			t.grace.Stop()
		}
		t.viewers++
		number, t.evictViewer = t.viewers, evict
		offset = min(max(wanted, t.oldest()), t.total)
		t.acked = offset
	})
	return offset, func() {
		t.update(func() {
			if t.viewers == number {
				t.grace = time.AfterFunc(grace, t.hangUp)
			}
		})
	}
}

// terminalSet holds the terminals of this process.
type terminalSet struct {
	mu     sync.Mutex
	all    map[*terminal]bool // an ID recurs when a browser reattaches to output that its terminal no longer has
	byID   map[string]*terminal
	closed bool
}

// add stores t and calls start, unless a limit is reached or the set is closed. Each single sign-on makes a key,
// so a tenant is limited too: to as many terminals as it leaves free.
func (s *terminalSet) add(t *terminal, start func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ofSession, ofKey, ofTenant := 0, 0, 0
	for other := range s.all {
		if other.sessionToken == t.sessionToken {
			ofSession++
		}
		if other.key == t.key {
			ofKey++
		}
		if other.tenant == t.tenant {
			ofTenant++
		}
	}
	switch {
	case s.closed:
		return fault.New(fault.PeerUnavailable, "the master is stopping")
	case ofSession >= maxTerminalsPerSession || ofKey >= maxTerminalsPerKey || ofTenant >= maxTerminals-len(s.all):
		return &fault.Error{Code: fault.TooManyRequests, Message: "too many terminals and screens are open", Remedy: "close one, or use `paddock sandbox exec`"}
	case s.byID == nil:
		s.all, s.byID = map[*terminal]bool{}, map[string]*terminal{}
	}
	s.all[t], s.byID[t.id] = true, t
	start()
	return nil
}

// find returns a session's terminal in a sandbox, or nil.
func (s *terminalSet) find(name, sessionToken, sandboxID string) *terminal {
	id, _, _ := strings.Cut(name, ".")
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.byID[id]; t != nil && t.sessionToken == sessionToken && t.sandboxID == sandboxID {
		return t
	}
	return nil
}

func (s *terminalSet) remove(t *terminal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.all, t); s.byID[t.id] == t {
		delete(s.byID, t.id)
	}
}

func (s *terminalSet) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}
