package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
)

// CommandInfo describes a command in a sandbox. It never has the command's variables.
type CommandInfo struct {
	PID     uint32    `json:"pid"`            // the process ID, with which the command can be watched or signaled
	Command []string  `json:"command"`        // program and arguments; a very long command is cut short, and then ends in "…"
	Cwd     string    `json:"cwd"`            // the directory in which it started
	Exit    *ExecExit `json:"exit,omitempty"` // how it ended; absent while it runs
}

// CommandsResponse lists the commands of a sandbox.
type CommandsResponse struct {
	Envelope `schema:"CommandsResponse"`
	Data     []CommandInfo `json:"data"` // the commands, oldest first
}

// ListCommands returns the running commands of a sandbox, including its start command, and those from
// [Client.StartProcess] that have ended within the last hour. The oldest comes first.
func (c *Client) ListCommands(ctx context.Context, sandboxID string) ([]CommandInfo, error) {
	resp, err := callFor[CommandsResponse](ctx, c, http.MethodGet, query{"sandbox_id": {sandboxID}}.on("/cube/sandbox/commands"), nil)
	return resp.Data, err
}

// WatchOptions are the options of [Client.WatchCommand].
type WatchOptions struct {
	// Offset is where to begin. It counts the bytes of standard output and standard error together,
	// from the command's start.
	Offset int64
	// Stdout and Stderr receive the command's output. Nil discards it.
	Stdout, Stderr io.Writer
	// Skipped, if not nil, is called with the number of bytes wherever output is missing, because the
	// sandbox no longer had it.
	Skipped func(bytes int64)
}

// WatchCommand copies the output of any command in a sandbox until it ends, and returns its exit status.
// A watcher never affects the command: canceling ctx leaves it running, and a slow watcher misses output.
//
// If the connection is lost, WatchCommand connects again for up to two minutes. The error code is
// "command_not_found" if the sandbox has no command with that process ID.
func (c *Client) WatchCommand(ctx context.Context, sandboxID string, pid uint32, o WatchOptions) (ExecExit, error) {
	ctx, cancel := c.limitTime(ctx)
	defer cancel()
	w := &watch{client: c, sandboxID: sandboxID, pid: pid, options: o, silence: firstSilence}
	if c.caller.RetryTime <= 0 {
		w.silence = streamSilence // The first connection gets no second attempt.
	}
	var failedAt time.Time // of the first failure since the last connection that reached the command
	for delays := backoff.New(25*time.Millisecond, time.Second); ; {
		before := w.positions
		exit, err := w.connect(ctx)
		cut, interrupted := errors.AsType[interruption](err)
		switch {
		case err != nil && ctx.Err() != nil:
			return exit, canceled(ctx)
		case !interrupted:
			return exit, err
		case failedAt.IsZero(), w.positions > before:
			failedAt = time.Now()
			delays.Reset()
		}
		if errors.Is(cut.error, wsstream.ErrSilent) {
			w.silence = min(2*w.silence, streamSilence)
		}
		if time.Since(failedAt) >= w.patience(cut) {
			return exit, cut.error
		}
		if delays.Wait(ctx) != nil {
			return exit, canceled(ctx)
		}
	}
}

// watch is a call of WatchCommand across its connections.
type watch struct {
	client    *Client
	sandboxID string
	pid       uint32
	options   WatchOptions // its Offset advances with the output
	positions int          // how many ready messages have arrived
	silence   time.Duration
}

// patience returns how long the watch keeps trying after err.
func (w *watch) patience(err interruption) time.Duration {
	switch {
	case w.positions > 0:
		return reattachTime
	case err.dialing:
		return w.client.dialPatience(err.error)
	}
	return w.client.startPatience(err.error)
}

// connect serves one connection.
func (w *watch) connect(ctx context.Context) (ExecExit, error) {
	q := query{"sandbox_id": {w.sandboxID}, "pid": {strconv.FormatUint(uint64(w.pid), 10)}, "offset": {strconv.FormatInt(w.options.Offset, 10)}}
	conn, err := wsstream.Dial(ctx, w.client.caller, q.on("/cube/sandbox/exec/watch"), w.silence)
	switch {
	case err == nil:
	case errors.Is(err, wsstream.ErrNoUpgrade) && w.positions == 0:
		return ExecExit{}, publicError(&fault.Error{
			Code: fault.Unsupported, Message: "the master has no WebSocket for watching a command",
			Remedy: "make the reverse proxy pass on the Upgrade and Connection headers",
		})
	case fault.Of(err).Class.Retry:
		return ExecExit{}, interruption{publicError(err), true}
	default:
		return ExecExit{}, callError(ctx, err)
	}
	defer conn.Abort()
	defer context.AfterFunc(ctx, conn.Abort)()
	conn.SetSilenceLimit(w.silence + firstSilence/2)
	return w.receive(conn)
}

// receive handles the messages of one connection.
func (w *watch) receive(conn *wsstream.Conn) (ExecExit, error) {
	o := &w.options
	for {
		channel, data, m, err := receive(conn)
		switch {
		case err != nil:
			return ExecExit{}, interruption{error: publicError(fault.Wrap(fault.PeerUnavailable, err, "the command's output stream was interrupted"))}
		case m.Error != nil && m.Reconnect:
			return ExecExit{}, interruption{error: refusal(m.Error)}
		case m.Error != nil:
			return ExecExit{}, refusal(m.Error)
		case m.Exit != nil:
			return *m.Exit, nil
		case m.Ready != nil:
			if m.Ready.Offset > o.Offset && o.Skipped != nil {
				o.Skipped(m.Ready.Offset - o.Offset)
			}
			o.Offset = m.Ready.Offset
			w.positions++
		case channel == wsstream.Output, channel == wsstream.Stderr:
			to := o.Stdout
			if channel == wsstream.Stderr {
				to = o.Stderr
			}
			if _, err := cmp.Or(to, io.Discard).Write(data); err != nil {
				return ExecExit{}, err
			}
			o.Offset += int64(len(data))
		}
	}
}
