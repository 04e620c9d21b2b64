package guestclient

import (
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
)

// spareCommand keeps the connection of a finished command, on which the guest has reserved the next one. That
// saves a command a new connection and a round trip, which are slow under gVisor. If the connection breaks
// meanwhile, the command's client reattaches as after any other cut.
type spareCommand struct {
	mu      sync.Mutex
	command *Command
	expiry  *time.Timer
	closed  bool
}

// put keeps c for idleTimeout, unless there is a spare already.
func (s *spareCommand) put(c *Command) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.command != nil || s.closed {
		go c.discard()
		return
	}
	s.command, s.expiry = c, time.AfterFunc(idleTimeout, c.discard)
}

// take returns nil if there is no spare.
func (s *spareCommand) take() *Command {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.command
	if s.command = nil; c == nil || !s.expiry.Stop() {
		return nil
	}
	return c
}

func (s *spareCommand) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	if c := s.take(); c != nil {
		c.Close()
	}
}

// discard frees a reserved command in the guest, which may not be reading.
func (c *Command) discard() {
	defer time.AfterFunc(dialTimeout, c.Close).Stop()
	_ = commandlink.Write(c.conn, commandlink.KindHangUp, nil) // otherwise its grace period frees it
	c.Close()
}
