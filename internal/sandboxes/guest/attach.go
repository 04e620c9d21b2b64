package guest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
)

// ticket counts the clients that a command has had, and their connections. A client presents its latest
// ticket, which reveals that another client has taken over, or that the sandbox has gone back in time.
type ticket struct{ client, connection uint64 }

func (t ticket) String() string { return fmt.Sprintf("%d.%d", t.client, t.connection) }

// serveCommand connects a client to a new or an existing command. See package commandlink.
func (g *Guest) serveCommand(w http.ResponseWriter, r *http.Request) {
	q, generation := r.URL.Query(), g.generation.current()
	var presented ticket
	offset, err := strconv.ParseInt(q.Get("offset"), 10, 64)
	if err == nil && q.Get("ticket") != "" {
		_, err = fmt.Sscanf(q.Get("ticket"), "%d.%d", &presented.client, &presented.connection)
	}
	if err != nil || offset < 0 || r.Header.Get("Upgrade") != commandlink.Protocol {
		httpError(w, badInput("attaching needs an upgrade to %s, an offset, and a well-formed ticket or none", commandlink.Protocol))
		return
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		httpError(w, badInput("an upgrade needs HTTP/1.1"))
		return
	}
	defer conn.Close()
	defer context.AfterFunc(generation, func() { reset(conn) })()
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+commandlink.Protocol+"\r\n\r\n"); err != nil {
		return
	}
	// The cubelet sends nothing before the upgrade, so the server's buffer is empty and can be reused.
	buffered.Reader.Reset(conn)
	for id := q.Get("id"); g.serveLink(conn, buffered.Reader, id, presented, offset); {
		id = ""
	}
}

// serveLink serves one command, which is new if id is empty. It reports whether the cubelet asks for another.
func (g *Guest) serveLink(conn net.Conn, frames *bufio.Reader, id string, presented ticket, offset int64) (next bool) {
	var c *command
	var attached commandlink.Attached
	var err error
	if id == "" {
		c, err = g.commands.reserve(g)
		presented, offset = ticket{}, 0
	} else {
		c, err = g.commands.find(id)
	}
	if err == nil {
		c.update(func() { attached, err = c.attach(conn, presented, offset) })
	}
	if err != nil {
		sendCommandError(conn, err)
		return false
	}
	defer c.update(func() {
		if c.conn == conn {
			c.setConn(nil)
		}
	})
	if commandlink.WriteJSON(conn, commandlink.KindAttached, attached) != nil {
		return false
	}
	go c.send(conn, attached)
	return c.receive(conn, frames)
}

func sendCommandError(conn net.Conn, err error) {
	failure := commandlink.Error{Code: fault.RuntimeFailed.Name, Message: fault.Clip(err.Error(), 4<<10)}
	if known, ok := errors.AsType[*apiError](err); ok {
		failure.Code = known.fault.Name
	}
	_ = commandlink.WriteJSON(conn, commandlink.KindError, failure) // the connection ends anyway
}

// attach makes conn the command's only connection. Without a ticket, its client takes the command over.
func (c *command) attach(conn net.Conn, presented ticket, offset int64) (commandlink.Attached, error) {
	switch {
	case c.removed:
		return commandlink.Attached{}, errCommandLost
	case presented.connection > c.ticket.connection, offset > c.output.end:
		return commandlink.Attached{}, apiErrorf(connect.CodeNotFound, fault.CommandLost, "the sandbox was restored to an earlier state of the command")
	case presented == ticket{}:
		c.ticket.client++
	case presented.client != c.ticket.client:
		return commandlink.Attached{}, apiErrorf(connect.CodeAborted, fault.StateConflict, "another client has attached to the command")
	}
	c.ticket.connection++
	c.setConn(conn)
	c.unattended, c.acked = false, max(offset, c.output.begin)
	c.acknowledge(c.acked)
	a := commandlink.Attached{ID: c.id, Ticket: c.ticket.String(), Offset: c.acked, InputOffset: c.received, Reusable: true}
	if c.process != nil {
		a.PID = c.process.pid()
	}
	return a, nil
}

// receive handles the client's frames until the connection ends, or goes on to the next command.
func (c *command) receive(conn net.Conn, r *bufio.Reader) (next bool) {
	for !next {
		kind, payload, err := commandlink.Read(r, commandlink.MaxFromCubelet)
		if err != nil {
			return false
		}
		c.update(func() {
			for kind == commandlink.KindInput && c.conn == conn && c.exit == nil && len(c.input) >= commandWindow {
				c.changed.Wait()
			}
			if c.conn == conn {
				next, err = kind == commandlink.KindNext, c.handle(kind, payload)
			}
		})
		if err != nil {
			sendCommandError(conn, err)
			c.update(c.hangUp)
			return false
		}
	}
	return true
}

func (c *command) handle(kind commandlink.Kind, payload []byte) error {
	switch kind {
	case commandlink.KindStart:
		var start commandlink.Start
		if _, err := decode.JSON(payload, &start); err != nil {
			return badInput("command: %v", err)
		}
		if c.process == nil {
			return c.start(start)
		}
	case commandlink.KindInput:
		if c.exit == nil && !c.inputEnded {
			c.input, c.received = append(c.input, payload...), c.received+int64(len(payload))
		}
	case commandlink.KindEndInput:
		c.inputEnded = true
	case commandlink.KindOutputAck:
		offset, err := strconv.ParseInt(string(payload), 10, 64)
		if err != nil {
			return badInput("an acknowledgement must be a number")
		}
		c.acknowledge(offset)
	case commandlink.KindHangUp:
		c.hangUp()
	case commandlink.KindNext:
		if c.exit == nil {
			return badInput("the command has not exited")
		}
		c.conn = nil // so that it stays open
		c.hangUp()
	}
	return nil
}

// send sends the command's events until its exit, or until the connection ends.
func (c *command) send(conn net.Conn, from commandlink.Attached) {
	offset, started, taken := from.Offset, from.PID != 0, int64(0)
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.conn == conn {
		var kind commandlink.Kind
		var data []byte
		var value any
		switch offset = max(offset, c.output.begin); { // a client may acknowledge what it never got
		case !started && c.process != nil:
			started, kind, value = true, commandlink.KindStarted, c.process.pid()
		case taken < c.taken:
			taken, kind, value = c.taken, commandlink.KindInputAck, c.taken
		case offset < c.output.end:
			var stderr bool
			if stderr, data = c.output.at(offset); stderr {
				kind = commandlink.KindStderr
			} else {
				kind = commandlink.KindStdout
			}
			offset += int64(len(data))
		case c.exit != nil:
			kind, value = commandlink.KindExit, *c.exit
		default:
			c.changed.Wait()
			continue
		}
		c.mu.Unlock()
		var err error
		if value != nil {
			err = commandlink.WriteJSON(conn, kind, value)
		} else {
			err = commandlink.Write(conn, kind, data)
		}
		c.mu.Lock()
		if err != nil || kind == commandlink.KindExit {
			return // receive notices a broken connection
		}
	}
}
