package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
)

// ExecRequest runs a command in a sandbox.
type ExecRequest struct {
	RequestID string            `json:"requestID"`                  // returned in the response, to identify the request
	SandboxID string            `json:"sandbox_id" api:"required"`  // the sandbox's ID
	Command   []string          `json:"command" api:"required"`     // program and arguments; no shell is involved
	Envs      map[string]string `json:"envs,omitempty" max:"10000"` // variables, which override the sandbox's
	Cwd       string            `json:"cwd,omitempty"`              // working directory, which must exist; default: the template's, or the home directory
	User      string            `json:"user,omitempty"`             // NAME, UID or UID:GID; default: the sandbox's user
	Stdin     []byte            `json:"stdin,omitempty"`            // the complete input; excludes streamed input
	// TimeoutMS limits the run time of the process. 0 means 60 seconds. It does not
	// apply with Detach.
	TimeoutMS int64 `json:"timeout_ms,omitempty"`
	// Terminal runs the command on a pseudo-terminal, whose output arrives as
	// standard output. Disconnecting hangs up the terminal.
	Terminal *TerminalSize `json:"terminal,omitempty"`
	Detach   bool          `json:"detach,omitempty"` // return as soon as the process has started; it keeps running without input
}

// TerminalSize is the size of a terminal in characters. Each value is 1 to 10000.
type TerminalSize struct {
	Columns uint32 `json:"columns" api:"required"` // width in characters
	Rows    uint32 `json:"rows" api:"required"`    // height in lines
}

// ExecEvent is one line of the newline-delimited JSON response to an
// [ExecRequest]. Exactly one field is set. Exit or Error ends the stream.
type ExecEvent struct {
	PID    uint32       `json:"pid,omitempty"`    // the command has started with this process ID
	Stdout []byte       `json:"stdout,omitempty"` // a piece of standard output
	Stderr []byte       `json:"stderr,omitempty"` // a piece of standard error
	Exit   *ExecExit    `json:"exit,omitempty"`   // the command has ended
	Error  *ErrorDetail `json:"error,omitempty"`  // the stream has failed
}

// ExecExit is the exit status of a command.
type ExecExit struct {
	Code         int    `json:"code"`                    // the exit code; 0 means success
	Signal       string `json:"signal,omitempty"`        // name of the signal that terminated the command, if any
	SignalNumber int    `json:"signal_number,omitempty"` // 0 if there was no signal or its number is unknown
	Reason       string `json:"reason,omitempty"`        // why it was killed, if known; starts with a keyword such as "oom"
	// IncidentRevision is 0 while the sandbox's host has noticed no incident, and changes with each one. A caller
	// that follows the incidents need only read them when it does.
	IncidentRevision int64 `json:"incident_revision,omitempty"`
}

// ExecStreams connects a command to the caller.
type ExecStreams struct {
	// Stdin, if not nil, is streamed to the command and is not closed. A Read that
	// is blocked when the command exits is abandoned.
	Stdin io.Reader
	// Stdout and Stderr receive the command's output. Nil discards it.
	Stdout, Stderr io.Writer
	// Started, if not nil, is called with the process ID once the command has started.
	Started func(pid uint32)

	// Attached, if not nil, is called for each connection to a command that can be reattached,
	// before that connection's output.
	Attached func(ExecPosition)
	// Reconnecting, if not nil, is called with the cause before each attempt to connect again.
	Reconnecting func(cause error)
	// AwaitingGPU, if not nil, is called each second while the command waits for its idle sandbox to get a card.
	// That time does not count toward the command's timeout.
	AwaitingGPU func()
	// DisableReattach makes a lost connection an error, and hangs the command up at once.
	DisableReattach bool
}

// ExecPosition is a place in the output of a command. See [Client.ReattachExec].
type ExecPosition struct {
	CommandID string
	Offset    int64 // counts the bytes of standard output and standard error together
}

// ErrDetach, as the cause of a context's cancellation, makes an exec call return without hanging
// the command up, so that [Client.ReattachExec] can continue it.
var ErrDetach = errors.New("detached from the command")

// Exec runs a command, copies its output to stdout and stderr, and returns its
// exit status. A nonzero status is not an error. A nil writer discards the
// output, and a writer's error is returned to the caller. Canceling ctx hangs
// the command up: it gets the end of its input, or SIGHUP on a terminal. To kill
// it, see [Client.SignalProcess].
//
// If the connection is lost, Exec reattaches for up to two minutes. The command
// runs at most once, and input and output arrive once and in order. The error code
// is "command_lost" if the sandbox no longer has the command. It is "output_lost",
// with a valid exit status, if the sandbox had to drop output.
func (c *Client) Exec(ctx context.Context, r ExecRequest, stdout, stderr io.Writer) (ExecExit, error) {
	return c.ExecWithStreams(ctx, r, ExecStreams{Stdout: stdout, Stderr: stderr})
}

// ExecWithStreams is like [Client.Exec], and can also stream input and report the process ID.
func (c *Client) ExecWithStreams(ctx context.Context, r ExecRequest, s ExecStreams) (ExecExit, error) {
	if !r.Detach && (s.Stdin == nil || len(r.Stdin) == 0) { // the master rejects two inputs
		if exit, err := c.execOverSocket(ctx, &r, r.SandboxID, ExecPosition{}, s); !errors.Is(err, errUsePlainExec) {
			return exit, err
		}
	}
	return c.execPlain(ctx, r, s)
}

// ReattachExec continues a command that another call started, from a position in its output, and
// takes the command over from that call. [ExecStreams.Attached] reports the command's ID.
func (c *Client) ReattachExec(ctx context.Context, sandboxID string, from ExecPosition, s ExecStreams) (ExecExit, error) {
	if from.CommandID == "" || s.DisableReattach {
		return ExecExit{}, publicError(fault.New(fault.InvalidInput, "reattaching needs the ID of a command, and excludes DisableReattach"))
	}
	return c.execOverSocket(ctx, nil, sandboxID, from, s)
}

// execPlain runs a command in one HTTP request, which every release serves.
func (c *Client) execPlain(ctx context.Context, r ExecRequest, s ExecStreams) (ExecExit, error) {
	b, err := json.Marshal(r)
	if err != nil {
		return ExecExit{}, err
	}
	body, contentType := io.Reader(bytes.NewReader(b)), "application/json"
	if s.Stdin != nil {
		pr, pw := io.Pipe()
		defer pw.Close() // ends the body when the command exits, even if the input is still open
		// net/http does not return from a canceled request while it is reading the body.
		defer context.AfterFunc(ctx, func() { _ = pw.CloseWithError(ctx.Err()) })()
		go func() {
			_, err := io.Copy(pw, s.Stdin)
			_ = pw.CloseWithError(err) // never fails; a nil error means EOF
		}()
		body, contentType = io.MultiReader(bytes.NewReader(append(b, '\n')), pr), "application/x-paddock-exec-input"
	}
	resp, err := c.caller.Do(ctx, http.MethodPost, "/cube/sandbox/exec", body, contentType)
	if err != nil {
		return ExecExit{}, callError(ctx, err)
	}
	defer resp.Body.Close()
	stdout, stderr := cmp.Or(s.Stdout, io.Discard), cmp.Or(s.Stderr, io.Discard)
	for events := json.NewDecoder(resp.Body); ; {
		var e ExecEvent
		if err := events.Decode(&e); err != nil {
			return ExecExit{}, callError(ctx, fault.Wrap(fault.PeerUnavailable, err, "the command's output stream was interrupted"))
		}
		switch {
		case e.Exit != nil:
			if s.Stdin == nil {
				_, _ = io.Copy(io.Discard, resp.Body) // lets the transport reuse the connection
			}
			return *e.Exit, nil
		case e.Error != nil:
			return ExecExit{}, detailError(e.Error)
		case e.PID != 0:
			if s.Started != nil {
				s.Started(e.PID)
			}
			if r.Detach {
				return ExecExit{}, nil
			}
		}
		_, err1 := stdout.Write(e.Stdout)
		_, err2 := stderr.Write(e.Stderr)
		if err := errors.Join(err1, err2); err != nil {
			return ExecExit{}, err
		}
	}
}

// StartProcess starts a command in the background, without input or a timeout, and
// returns its process ID. [Client.WatchCommand] gives its recent output and its exit status.
func (c *Client) StartProcess(ctx context.Context, r ExecRequest) (pid uint32, err error) {
	r.Detach, r.TimeoutMS = true, 0
	_, err = c.ExecWithStreams(ctx, r, ExecStreams{Started: func(started uint32) { pid = started }})
	return pid, err
}

// ExecSignalRequest sends a signal to a process and to the processes that it started.
type ExecSignalRequest struct {
	RequestID string `json:"requestID"`                 // returned in the response, to identify the request
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
	PID       uint32 `json:"pid" api:"required"`        // the process ID that the exec reported
	Signal    int    `json:"signal" api:"required"`     // the signal's number, 1 to 64
}

// SignalProcess sends a Linux signal to a process started by [Client.StartProcess]
// or [Client.ExecWithStreams]. If the process has exited, the error code is "not_found".
func (c *Client) SignalProcess(ctx context.Context, sandboxID string, pid uint32, signal int) error {
	return c.call(ctx, http.MethodPost, "/cube/sandbox/exec/signal", ExecSignalRequest{SandboxID: sandboxID, PID: pid, Signal: signal}, nil)
}

// ExecResizeRequest resizes the terminal of a process.
type ExecResizeRequest struct {
	RequestID string       `json:"requestID"`                 // returned in the response, to identify the request
	SandboxID string       `json:"sandbox_id" api:"required"` // the sandbox's ID
	PID       uint32       `json:"pid" api:"required"`        // the process ID that the exec reported
	Terminal  TerminalSize `json:"terminal" api:"required"`   // the new size
}

// ResizeTerminal resizes the terminal of a process started by [Client.ExecWithStreams].
// If the process has exited, the error code is "not_found".
func (c *Client) ResizeTerminal(ctx context.Context, sandboxID string, pid uint32, size TerminalSize) error {
	return c.call(ctx, http.MethodPost, "/cube/sandbox/exec/resize", ExecResizeRequest{SandboxID: sandboxID, PID: pid, Terminal: size}, nil)
}
