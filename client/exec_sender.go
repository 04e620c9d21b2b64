package client

import (
	"errors"
	"io"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/readbuf"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
)

// Output is acknowledged after this many bytes or messages, which is well within the guest's window.
const (
	ackBytes    = 64 << 10
	ackMessages = 64
)

// sender sends a command's input and acknowledgements. It keeps the input that the sandbox may not have,
// and has its own goroutine, so that receiving never waits for sending.
type sender struct {
	mu      sync.Mutex
	changed sync.Cond
	conn    *wsstream.Conn // nil between connections
	closed  bool

	input []byte // never overwritten
	base  int64  // the offset of input[0]
	taken int64  // by the process
	ended bool   // input has the last byte

	ack                  int64 // the output offset to send
	ackQueued, sinceLast int64 // only for the receiving goroutine
}

func (s *sender) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Broadcast()
}

func (s *sender) end() int64 { return s.base + int64(len(s.input)) }

// acknowledge drops the input that the process has taken. It needs s.mu.
func (s *sender) acknowledge(taken int64) {
	s.taken = min(max(s.taken, taken), s.end())
	if n := s.taken - s.base; n > 0 {
		if s.input, s.base = s.input[n:], s.taken; len(s.input) == 0 {
			s.input = nil
		}
	}
}

// consumed records that the output before offset has been written.
func (s *sender) consumed(offset int64) {
	if s.sinceLast++; s.sinceLast >= ackMessages || offset-s.ackQueued >= ackBytes {
		s.sinceLast, s.ackQueued = 0, offset
		s.update(func() { s.ack = offset })
	}
}

// read queues the input from r, at most a window ahead of the process.
func (s *sender) read(r io.Reader) error {
	var buffer readbuf.Buffer
	for {
		s.mu.Lock()
		for !s.closed && s.end()-s.taken >= wsstream.Window {
			s.changed.Wait()
		}
		room, closed := wsstream.Window-(s.end()-s.taken), s.closed
		s.mu.Unlock()
		if closed {
			return nil
		}
		data, err := buffer.Read(r, int(room))
		ended := errors.Is(err, io.EOF)
		s.update(func() { s.input, s.ended = append(s.input, data...), ended })
		if ended {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// attach continues on a new connection. It returns false if the sandbox asks for input that is gone.
func (s *sender) attach(conn *wsstream.Conn, ready StreamReady, start *StreamMessage, first bool) (ok bool) {
	s.update(func() {
		if first {
			s.base = ready.InputOffset // above 0 if another call started the command
		}
		if ok = s.base <= ready.InputOffset && ready.InputOffset <= s.end(); ok {
			s.conn = conn
			go s.send(conn, ready, start)
		}
	})
	return ok
}

// send runs until conn is replaced or fails. The receiving side reports the failure.
func (s *sender) send(conn *wsstream.Conn, from StreamReady, start *StreamMessage) {
	if start != nil && conn.Send(start) != nil {
		return
	}
	offset, acked, ended := from.InputOffset, from.Offset, false
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.conn == conn {
		var m StreamMessage
		var data []byte
		switch offset = max(offset, s.base); {
		case acked < s.ack:
			acked, m.Ack = s.ack, s.ack
		case offset < s.end():
			data = s.input[offset-s.base:]
			data = data[:min(len(data), wsstream.MaxData)]
			offset += int64(len(data))
		case s.ended && !ended:
			ended, m.EOF = true, true
		default:
			s.changed.Wait()
			continue
		}
		s.mu.Unlock()
		var err error
		if data != nil {
			err = conn.SendData(wsstream.Input, data)
		} else {
			err = conn.Send(m)
		}
		s.mu.Lock()
		if err != nil {
			return
		}
	}
}
