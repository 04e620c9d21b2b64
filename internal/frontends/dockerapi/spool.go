package dockerapi

import (
	"io"
	"os"
	"sync"
)

const spoolMemory = 256 << 10 // bytes

// spool keeps data, of which all but the start is in a temporary file. One writer and several readers may use it at once.
type spool struct {
	mu   sync.Mutex
	head []byte
	file *os.File
	size int64
}

func (s *spool) Write(data []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n = min(len(data), spoolMemory-len(s.head))
	s.head = append(s.head, data[:n]...)
	if n < len(data) && s.file == nil {
		if s.file, err = os.CreateTemp("", "paddock-docker-"); err != nil {
			return 0, err
		}
		_ = os.Remove(s.file.Name()) // Windows removes no open file, so discard tries again
	}
	if n < len(data) {
		if _, err := s.file.Write(data[n:]); err != nil {
			return 0, err
		}
	}
	s.size += int64(len(data))
	return len(data), nil
}

// ReadAt must be asked only for what has been written.
func (s *spool) ReadAt(p []byte, offset int64) (n int, _ error) {
	s.mu.Lock()
	head, file := s.head, s.file
	s.mu.Unlock()
	if n = copy(p, head[min(offset, int64(len(head))):]); n == len(p) {
		return n, nil
	}
	more, err := file.ReadAt(p[n:], offset+int64(n)-spoolMemory)
	return n + more, err
}

// from returns what has been written so far, from an offset on.
func (s *spool) from(offset int64) *io.SectionReader {
	s.mu.Lock()
	defer s.mu.Unlock()
	return io.NewSectionReader(s, offset, s.size-offset)
}

// discard empties the spool.
func (s *spool) discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil {
		_ = s.file.Close() // its data is not needed
		_ = os.Remove(s.file.Name())
	}
	s.head, s.file, s.size = nil, nil, 0
}

// backlog passes output on to a client, and keeps what that has not taken yet. A container can therefore be removed
// before a slow client has read its log. The log's own limit bounds the backlog.
type backlog struct {
	spool
	more chan struct{}
	done chan struct{} // closed when the client has everything, or has left
}

func newBacklog(client io.Writer) *backlog {
	b := &backlog{more: make(chan struct{}, 1), done: make(chan struct{})}
	go func() {
		defer close(b.done)
		var sent int64
		for range b.more {
			n, err := io.Copy(client, b.from(sent))
			if sent += n; err != nil {
				return
			}
		}
	}()
	return b
}

func (b *backlog) Write(data []byte) (int, error) {
	select {
	case <-b.done:
		return 0, errDetached
	default:
	}
	n, err := b.spool.Write(data)
	select {
	case b.more <- struct{}{}:
	default:
	}
	return n, err
}

// close waits for the client.
func (b *backlog) close() {
	close(b.more)
	<-b.done
	b.discard()
}
