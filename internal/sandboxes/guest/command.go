package guest

import (
	"context"
	"crypto/rand"
	"io"
	"sync"
	"syscall"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	// commandWindow bounds the unacknowledged output of a command, and the input that it has not read.
	commandWindow = 1 << 20
	// terminalHistory is the acknowledged output that a terminal keeps. The console acknowledges that
	// much before a browser has it.
	terminalHistory = 256 << 10
	// commandGrace is how long a command waits for its client to return.
	commandGrace = 2 * time.Minute
	maxCommands  = 4096
)

// commandTable holds the commands that clients can attach to. An ID is valid only while its command
// is here, and a command is reserved before it is started, so no retry can start one twice.
type commandTable struct {
	grace time.Duration

	mu   sync.Mutex
	byID map[string]*command
}

// command is a process with the state that a client needs to continue on another connection.
type command struct {
	g  *Guest
	id string

	mu      sync.Mutex
	changed sync.Cond
	conn    io.Closer // nil while no client is attached
	ticket  ticket
	expiry  *time.Timer // runs while no client is attached
	removed bool

	process  *process // nil until it has started
	timedOut time.Duration
	exit     *commandlink.Exit

	output     backlog
	acked      int64
	unattended bool // the grace period is over, so new output displaces old

	input           []byte // received, and not yet taken by the process
	received, taken int64
	inputEnded      bool
}

func (t *commandTable) reserve(g *Guest) (*command, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) >= maxCommands {
		return nil, apiErrorf(connect.CodeResourceExhausted, fault.TooManyRequests, "the sandbox has reached its limit of %d attached commands", maxCommands)
	}
	c := &command{g: g, id: rand.Text()}
	c.changed.L = &c.mu
	t.byID[c.id] = c
	return c, nil
}

var errCommandLost = apiErrorf(connect.CodeNotFound, fault.CommandLost, "the sandbox no longer has the command")

func (t *commandTable) find(id string) (*command, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.byID[id]; c != nil {
		return c, nil
	}
	return nil, errCommandLost
}

// removeAll forgets every command, and leaves its process running. It does not wait for a command
// that is starting, which may need a lock of the caller.
func (t *commandTable) removeAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.byID {
		go c.update(c.remove)
	}
	clear(t.byID)
}

// update makes a change and wakes those who wait. The methods below that take no lock need c.mu.
func (c *command) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.changed.Broadcast()
}

// remove forgets the command. Its further output is dropped.
func (c *command) remove() {
	c.removed, c.output, c.input = true, backlog{}, nil
	c.setConn(nil)
	if c.process != nil {
		c.process.history.clientLeft()
	}
	t := &c.g.commands
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, c.id)
}

// setConn closes the current connection. Without a new one, the grace period starts.
func (c *command) setConn(conn io.Closer) {
	if c.conn != nil {
		_ = c.conn.Close() // it may be closed already
	}
	if c.expiry != nil {
		c.expiry.Stop()
	}
	if c.conn, c.expiry = conn, nil; conn != nil || c.removed {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(c.g.commands.grace, func() {
		c.update(func() {
			if c.expiry == timer {
				c.expire()
			}
		})
	})
	c.expiry = timer
}

// expire ends the grace period. A running command that needs nothing from its client stays.
func (c *command) expire() {
	if p := c.process; p == nil || c.exit != nil || p.in != nil && (p.in.terminal || !c.inputEnded) {
		c.hangUp()
		return
	}
	c.unattended = true
}

// hangUp tells the process that its client has left, and forgets the command.
func (c *command) hangUp() {
	switch p := c.process; {
	case p == nil || p.in == nil:
	case p.in.terminal:
		_ = c.g.reaper.signal(p.child, syscall.SIGHUP) // it may have exited
	default:
		p.in.close()
	}
	c.remove()
}

// start runs the command's process.
func (c *command) start(s commandlink.Start) error {
	if len(s.Command) == 0 || s.TimeoutMS <= 0 {
		return badInput("a command needs a program and a timeout")
	}
	user, err := c.g.lookupUser(s.User)
	if err != nil {
		return err
	}
	l := launchSpec{config: &envdpb.ProcessConfig{Cmd: s.Command[0], Args: s.Command[1:], Envs: s.Envs}, user: user, stdin: s.Stdin, reattachable: true}
	if s.Cwd != "" {
		l.config.Cwd = &s.Cwd
	}
	if s.Columns > 0 {
		l.pty = &envdpb.PTY{Size: &envdpb.PTY_Size{Cols: s.Columns, Rows: s.Rows}}
	}
	sub, stop := newSubscriber()
	p, err := c.g.start(l, sub)
	if err != nil {
		return err
	}
	c.process = p
	timeout := time.Duration(s.TimeoutMS) * time.Millisecond
	killer := time.AfterFunc(timeout, func() {
		p.overdue.Store(true)
		c.update(func() {
			if c.g.reaper.signal(p.child, syscall.SIGKILL) == nil {
				c.timedOut = timeout
			}
		})
	})
	go func() {
		defer killer.Stop()
		defer stop()
		c.collect(p, sub)
	}()
	if p.in != nil {
		go c.feed(p.in)
	}
	return nil
}

// collect stores the process's output and its exit status.
func (c *command) collect(p *process, sub *subscriber) {
	for {
		select {
		case e := <-sub.events:
			c.update(func() { c.store(e.GetData()) })
		case <-p.ended:
			end := p.endEvent().GetEnd()
			c.update(func() {
				c.exit = &commandlink.Exit{Code: end.GetExitCode(), Status: end.GetStatus(), TimedOutMS: c.timedOut.Milliseconds()}
				if c.conn == nil {
					c.setConn(nil) // the status is kept for a whole grace period
				}
			})
			return
		}
	}
}

// store adds output. It waits for room, which blocks the process as a full pipe would.
func (c *command) store(e *envdpb.ProcessEvent_DataEvent) {
	for !c.removed && c.output.cost(c.acked) >= commandWindow {
		if c.unattended {
			_, oldest := c.output.at(c.acked)
			c.acknowledge(c.acked + int64(len(oldest)))
		} else {
			c.changed.Wait()
		}
	}
	switch {
	case c.removed:
	case e.GetStderr() != nil:
		c.output.add(true, e.GetStderr())
	case e.GetPty() != nil:
		c.output.add(false, e.GetPty())
	default:
		c.output.add(false, e.GetStdout())
	}
}

// acknowledge frees the output before offset.
func (c *command) acknowledge(offset int64) {
	c.acked = min(max(c.acked, offset), c.output.end)
	if p := c.process; p != nil && p.in != nil && p.in.terminal {
		c.output.dropBefore(c.acked - terminalHistory)
	} else {
		c.output.dropBefore(c.acked)
	}
	if c.process != nil {
		c.process.history.delivered(c.output.begin)
	}
}

// feed passes input to the process. What the process does not accept is dropped.
func (c *command) feed(in *input) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.removed && c.exit == nil {
		switch data := c.input[:min(len(c.input), pipeSize)]; {
		case len(data) > 0:
			c.mu.Unlock()
			_ = in.write(context.Background(), data) // the process's exit interrupts it
			c.mu.Lock()
			if c.taken += int64(len(data)); len(c.input) > len(data) {
				c.input = c.input[len(data):]
			} else {
				c.input = nil
			}
			c.changed.Broadcast()
		case c.inputEnded && !in.terminal:
			in.close()
			return
		default:
			c.changed.Wait()
		}
	}
}
