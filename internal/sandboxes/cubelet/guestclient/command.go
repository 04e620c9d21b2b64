package guestclient

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// maxCommandID bounds the ID and the ticket of a command.
const maxCommandID = 64

// Command is a connection to a command that outlives it. One goroutine may send while another receives.
type Command struct {
	conn   io.ReadWriteCloser
	frames *bufio.Reader
	spare  *spareCommand
	first  *hostpb.ExecResponse // if the connection's previous command has received it

	reusable  bool        // the guest can go on to another command
	finished  atomic.Bool // it can do so now
	askedNext atomic.Bool
	released  atomic.Bool // conn is closed, or belongs to the next command
}

// Attach connects to a new or an existing command. It returns fault.GuestOutdated if the guest has no
// such commands.
func (g *Client) Attach(ctx context.Context, a *hostpb.ExecAttach) (*Command, error) {
	if a.GetCommandId() == "" {
		if c := g.spare.take(); c != nil {
			return c, nil
		}
	}
	query := url.Values{"id": {a.GetCommandId()}, "ticket": {a.GetTicket()}, "offset": {strconv.FormatInt(a.GetOffset(), 10)}}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, g.base+commandlink.Path+"?"+query.Encode(), nil)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "request to the guest")
	}
	r.Header.Set("Connection", "Upgrade")
	r.Header.Set("Upgrade", commandlink.Protocol)
	g.token.setHeader(r.Header)
	response, err := g.http.Do(r)
	if err != nil {
		return nil, fault.Wrap(fault.GuestUnreachable, err, "guest")
	}
	if conn, ok := response.Body.(io.ReadWriteCloser); ok && response.StatusCode == http.StatusSwitchingProtocols {
		return &Command{conn: conn, frames: bufio.NewReaderSize(conn, 512), spare: &g.spare}, nil
	}
	defer response.Body.Close()
	var e struct {
		Message string `json:"message"`
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, maxTextBytes)).Decode(&e) // another envd may send anything
	if code := response.Header.Get(headerCode); code != "" {
		return nil, guestFault(code, response.StatusCode, e.Message)
	}
	return nil, fault.New(fault.GuestOutdated, "the guest cannot reattach commands")
}

// Close interrupts Send and Receive.
func (c *Command) Close() {
	if !c.released.Swap(true) {
		_ = c.conn.Close() // nothing is buffered
	}
}

// Send passes on a message of the Attach call. A hang-up must be the last.
func (c *Command) Send(m *hostpb.ExecRequest) error {
	switch m := m.GetMessage().(type) {
	case *hostpb.ExecRequest_Start:
		s := m.Start
		return commandlink.WriteJSON(c.conn, commandlink.KindStart, commandlink.Start{
			Command: s.GetCommand(), Envs: s.GetEnvs(), Cwd: s.GetCwd(), User: s.GetUser(), Stdin: s.GetStdin(),
			Columns: s.GetTerminal().GetColumns(), Rows: s.GetTerminal().GetRows(), TimeoutMS: s.GetTimeoutMs(),
		})
	case *hostpb.ExecRequest_Stdin:
		return commandlink.Write(c.conn, commandlink.KindInput, m.Stdin)
	case *hostpb.ExecRequest_CloseStdin:
		return commandlink.Write(c.conn, commandlink.KindEndInput, nil)
	case *hostpb.ExecRequest_Ack:
		return commandlink.WriteJSON(c.conn, commandlink.KindOutputAck, m.Ack)
	case *hostpb.ExecRequest_HangUp:
		if c.finished.Load() {
			c.askedNext.Store(true)
			return commandlink.Write(c.conn, commandlink.KindNext, nil)
		}
		return commandlink.Write(c.conn, commandlink.KindHangUp, nil)
	}
	return nil
}

// Receive returns the next message for the Attach call. A lost connection, and the end after a hang-up, are
// fault.GuestUnreachable.
func (c *Command) Receive() (*hostpb.ExecResponse, error) {
	if m := c.first; m != nil {
		c.first = nil
		return m, nil
	}
	for {
		kind, payload, err := commandlink.Read(c.frames, commandlink.MaxFromGuest)
		if errors.Is(err, commandlink.ErrTooLong) {
			return nil, errMalformed
		} else if err != nil {
			return nil, fault.Wrap(fault.GuestUnreachable, err, "guest")
		}
		switch m, err := c.message(kind, payload); {
		case m.GetAttached() != nil && c.askedNext.Load():
			if !c.released.Swap(true) {
				c.spare.put(&Command{conn: c.conn, frames: c.frames, spare: c.spare, first: m, reusable: true})
			}
			return nil, fault.Wrap(fault.GuestUnreachable, io.EOF, "guest")
		case err != nil || m.GetMessage() != nil: // a newer guest may have more kinds
			return m, err
		}
	}
}

var errMalformed = fault.New(fault.RuntimeFailed, "the guest sent a malformed message")

func (c *Command) message(kind commandlink.Kind, payload []byte) (*hostpb.ExecResponse, error) {
	m, ok := &hostpb.ExecResponse{}, true
	parse := func(into any) { ok = json.Unmarshal(payload, into) == nil }
	switch kind {
	case commandlink.KindAttached:
		var a commandlink.Attached
		parse(&a)
		c.reusable = a.Reusable
		ok = ok && a.ID != "" && len(a.ID) <= maxCommandID && len(a.Ticket) <= maxCommandID && a.Offset >= 0 && a.InputOffset >= 0
		m.Message = &hostpb.ExecResponse_Attached{Attached: &hostpb.ExecAttached{CommandId: a.ID, Ticket: a.Ticket, Pid: a.PID, Offset: a.Offset, InputOffset: a.InputOffset}}
	case commandlink.KindStarted:
		started := &hostpb.ExecStarted{}
		parse(&started.Pid)
		m.Message = &hostpb.ExecResponse_Started{Started: started}
	case commandlink.KindStdout:
		m.Message = &hostpb.ExecResponse_Stdout{Stdout: payload}
	case commandlink.KindStderr:
		m.Message = &hostpb.ExecResponse_Stderr{Stderr: payload}
	case commandlink.KindInputAck:
		ack := &hostpb.ExecResponse_InputAck{}
		parse(&ack.InputAck)
		m.Message = ack
	case commandlink.KindExit:
		var e commandlink.Exit
		parse(&e)
		c.finished.Store(c.reusable)
		exited := Exited(e.Code, e.Status)
		exited.TimedOutMs, m.Message = e.TimedOutMS, &hostpb.ExecResponse_Exited{Exited: exited}
	case commandlink.KindError:
		var e commandlink.Error
		if parse(&e); ok {
			return nil, guestFault(e.Code, 0, e.Message)
		}
	}
	if !ok {
		return nil, errMalformed
	}
	return m, nil
}

// Exited returns the exit status for a guest's code and text, such as "signal: killed" or "exit status 1".
func Exited(code int32, status string) *hostpb.ExecExited {
	signal, ok := strings.CutPrefix(Sanitize(status), "signal: ")
	if !ok {
		signal = ""
	}
	return &hostpb.ExecExited{ExitCode: code, Signal: signal, SignalNumber: SignalNumber(signal)}
}
