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
}

// Attach connects to a new or an existing command. It returns fault.GuestOutdated if the guest has no
// such commands.
func (g *Client) Attach(ctx context.Context, a *hostpb.ExecAttach) (*Command, error) {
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
		return &Command{conn: conn, frames: bufio.NewReaderSize(conn, 512)}, nil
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
func (c *Command) Close() { _ = c.conn.Close() } // closing twice is harmless

// Send passes on a message of the Attach call.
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
		return commandlink.Write(c.conn, commandlink.KindHangUp, nil)
	}
	return nil
}

// Receive returns the next message for the Attach call. A lost connection is fault.GuestUnreachable.
func (c *Command) Receive() (*hostpb.ExecResponse, error) {
	for {
		kind, payload, err := commandlink.Read(c.frames, commandlink.MaxFromGuest)
		if errors.Is(err, commandlink.ErrTooLong) {
			return nil, errMalformed
		} else if err != nil {
			return nil, fault.Wrap(fault.GuestUnreachable, err, "guest")
		}
		if m, err := commandMessage(kind, payload); err != nil || m.GetMessage() != nil { // a newer guest may have more kinds
			return m, err
		}
	}
}

var errMalformed = fault.New(fault.RuntimeFailed, "the guest sent a malformed message")

func commandMessage(kind commandlink.Kind, payload []byte) (*hostpb.ExecResponse, error) {
	m, ok := &hostpb.ExecResponse{}, true
	parse := func(into any) { ok = json.Unmarshal(payload, into) == nil }
	switch kind {
	case commandlink.KindAttached:
		var a commandlink.Attached
		parse(&a)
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
