package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
)

// StreamMessage is a text message on the WebSocket of a command, a port or a log. An empty one is a
// keepalive. Data travels in binary messages, whose first byte is 0 for input, 1 for output and 2 for
// standard error.
type StreamMessage struct {
	// Ready is the server's first message, unless that is an error or Waking. A watcher gets another
	// wherever output is skipped.
	Ready *StreamReady `json:"ready,omitempty"`
	// Waking is sent each second before a command's Ready, while an idle sandbox wakes or waits for room.
	Waking bool `json:"waking,omitempty"`
	// AwaitsGPU accompanies Waking if the sandbox needs a card, for which it may wait for up to an hour.
	AwaitsGPU bool `json:"awaits_gpu,omitempty"`
	// Start runs a command. With [ExecRequest.Stdin] or [ExecRequest.Detach], it is rejected.
	Start *ExecRequest `json:"start,omitempty"`
	// Input accompanies Start if input will follow.
	Input bool   `json:"input,omitempty"`
	PID   uint32 `json:"pid,omitempty"` // the command has started
	// Ack is how many bytes of the other side's data the sender has consumed since the command's start.
	Ack int64 `json:"ack,omitempty"`
	// EOF ends the sender's data.
	EOF bool `json:"eof,omitempty"`
	// HangUp says that the client will not reattach.
	HangUp bool         `json:"hang_up,omitempty"`
	Exit   *ExecExit    `json:"exit,omitempty"`  // the command has ended
	Error  *ErrorDetail `json:"error,omitempty"` // the stream has failed
	// Reconnect accompanies an Error that ended only this connection.
	Reconnect bool `json:"reconnect,omitempty"`
}

// StreamReady says that a stream is open. Its fields are set for a command that can be reattached.
// A watcher gets only PID and Offset.
type StreamReady struct {
	CommandID   string `json:"command_id,omitempty"`   // identifies the command when reattaching
	Ticket      string `json:"ticket,omitempty"`       // to present with the next connection
	PID         uint32 `json:"pid,omitempty"`          // 0 until the command has started
	Offset      int64  `json:"offset,omitempty"`       // offset of the next output; above the requested one if some was dropped
	InputOffset int64  `json:"input_offset,omitempty"` // how much input has arrived
}

// streamSilence is how long a stream that cannot be reattached waits for a master that does not respond.
const streamSilence = time.Minute

// receive returns data, or a message if the channel is wsstream.Text.
func receive(conn *wsstream.Conn) (channel wsstream.Channel, data []byte, m StreamMessage, err error) {
	if channel, data, err = conn.Receive(); err == nil && channel == wsstream.Text {
		err = json.Unmarshal(data, &m)
	}
	return channel, data, m, err
}

// refusal returns the *Error for a stream that failed before it began, with the status that a plain
// request would have got.
func refusal(d *ErrorDetail) error {
	err := detailError(d)
	if e, ok := errors.AsType[*Error](err); ok {
		e.HTTPStatus = fault.Of(err).HTTPStatus()
	}
	return err
}

// streamReader reads the output of a port or a log.
type streamReader struct {
	ctx  context.Context
	conn *wsstream.Conn
	stop func() bool
	data []byte
	err  error
}

// openStream opens a stream that closes when ctx ends, and waits until it is ready. It retries as a read does.
func (c *Client) openStream(ctx context.Context, path string) (*streamReader, error) {
	timeout := firstSilence
	if c.caller.RetryTime <= 0 {
		timeout = streamSilence
	}
	var failedAt time.Time
	for delays := backoff.New(25*time.Millisecond, time.Second); ; {
		r, patience, err := c.tryStream(ctx, path, timeout)
		if failedAt.IsZero() {
			failedAt = time.Now()
		}
		if err == nil || time.Since(failedAt) >= patience || delays.Wait(ctx) != nil {
			return r, err
		}
		if errors.Is(err, wsstream.ErrSilent) {
			timeout *= 2
		}
	}
}

// tryStream makes one attempt to open a stream. With an error, it returns how long to keep trying.
func (c *Client) tryStream(ctx context.Context, path string, timeout time.Duration) (*streamReader, time.Duration, error) {
	conn, err := wsstream.Dial(ctx, c.caller, path, timeout)
	if err != nil {
		return nil, c.dialPatience(err), callError(ctx, err)
	}
	conn.SetSilenceLimit(streamSilence)
	r := &streamReader{ctx: ctx, conn: conn, stop: context.AfterFunc(ctx, conn.Abort)}
	_, _, m, err := receive(conn)
	switch {
	case err == nil && m.Ready != nil:
		return r, 0, nil
	case m.Error != nil:
		err = refusal(m.Error)
	default:
		err = r.interrupted(err)
	}
	_ = r.Close() // never fails
	if m.Error != nil && !m.Reconnect && !errors.Is(err, fault.StoreUnavailable) {
		return nil, 0, err
	}
	return nil, c.startPatience(err), err
}

func (r *streamReader) interrupted(cause error) error {
	if r.ctx.Err() != nil {
		return r.ctx.Err()
	}
	// The cause is only text, because it may be io.EOF, which must mean a complete stream.
	return callError(r.ctx, fault.Wrap(fault.PeerUnavailable, errors.New(fmt.Sprint(cause)), "the connection to the master was interrupted"))
}

func (r *streamReader) Read(b []byte) (int, error) {
	for len(r.data) == 0 && r.err == nil {
		switch channel, data, m, err := receive(r.conn); {
		case err != nil:
			r.err = r.interrupted(err)
		case m.Error != nil:
			r.err = detailError(m.Error)
		case m.EOF:
			r.err = io.EOF
		case channel == wsstream.Output:
			r.data = data
		}
	}
	if len(r.data) == 0 {
		r.conn.Abort()
		return 0, r.err
	}
	n := copy(b, r.data)
	r.data = r.data[n:]
	return n, nil
}

func (r *streamReader) Close() error {
	r.stop()
	r.conn.Abort()
	return nil
}

// streamWriter writes the input of a port. Close ends it.
type streamWriter struct {
	r      *streamReader
	closed atomic.Bool
}

func (w *streamWriter) Write(b []byte) (int, error) {
	if w.closed.Load() {
		return 0, io.ErrClosedPipe
	}
	if err := w.r.conn.SendData(wsstream.Input, b); err != nil {
		return 0, w.r.interrupted(err)
	}
	return len(b), nil
}

func (w *streamWriter) Close() error {
	if !w.closed.Swap(true) {
		_ = w.r.conn.Send(StreamMessage{EOF: true}) // reading reports a broken connection
	}
	return nil
}

// limitTime applies the Timeout of the HTTP client to a stream.
func (c *Client) limitTime(ctx context.Context) (context.Context, context.CancelFunc) {
	if limit := c.caller.HTTP.Timeout; limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// startPatience returns how long a stream that has not begun is tried again after err, which the
// master has marked with Reconnect or which broke the connection.
func (c *Client) startPatience(err error) time.Duration {
	if errors.Is(err, fault.StoreUnavailable) {
		return c.caller.RetryTime / 3 // as for other calls
	}
	return c.caller.RetryTime
}

// dialPatience is startPatience for a failed handshake.
func (c *Client) dialPatience(err error) time.Duration {
	if errors.Is(err, wsstream.ErrSilent) {
		return c.caller.RetryTime
	}
	return c.caller.Repeating(apicall.OnFailover).RetryTimeAfter(err)
}
