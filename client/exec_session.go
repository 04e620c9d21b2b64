package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
)

const (
	// reattachTime is how long a lost command is tried again. It is the guest's grace period.
	reattachTime = 2 * time.Minute
	// firstSilence is the time without a sign of life after which the client tries another connection.
	// It doubles each time, because the master may only be slow.
	firstSilence = 4 * time.Second
	// startSlack is how much longer than its timeout a command may take to start.
	startSlack = 10 * time.Second
	// hangUpTime bounds the wait for a hang-up to be sent or confirmed.
	hangUpTime = time.Second
)

// errUsePlainExec means that the command has not started, and that the master has no WebSocket for it.
var errUsePlainExec = errors.New("the master has no WebSocket for commands")

var errSlow = publicError(fault.Wrap(fault.PeerUnavailable, wsstream.ErrSilent, "the master did not reach the sandbox in time"))

// execSession is a command across its connections.
type execSession struct {
	client    *Client
	sandboxID string
	request   *ExecRequest // nil if another call started the command
	streams   ExecStreams
	cancel    context.CancelCauseFunc
	detached  func() bool // the caller has canceled with ErrDetach

	ready    bool // a connection has got as far as the command
	started  bool
	position ExecPosition // of the next output; without an ID if the command cannot be reattached
	ticket   string
	lost     int64
	silence  time.Duration
	slowness time.Duration // how long a master that sends keepalives may take to reach the command
	overdue  *time.Timer   // ends a command that does not get ready, or outlasts its timeout after a reattach
	timeLeft time.Duration // of the command's timeout, counting only the time with a connection
	sender   sender
}

// interruption marks an error that ended only a connection.
type interruption struct {
	error
	dialing bool
}

// abort is the cause with which a session cancels itself.
type abort struct{ error }

func (c *Client) execOverSocket(ctx context.Context, r *ExecRequest, sandboxID string, from ExecPosition, s ExecStreams) (ExecExit, error) {
	outer, stop := c.limitTime(ctx)
	defer stop()
	e := &execSession{client: c, sandboxID: sandboxID, request: r, streams: s, position: from, silence: firstSilence, slowness: firstSilence}
	// The caller's cancellation may also end the input, and that failure could be the session's first cause.
	e.detached = func() bool { return errors.Is(context.Cause(ctx), ErrDetach) }
	session, cancel := context.WithCancelCause(outer)
	defer cancel(nil)
	e.cancel = cancel
	e.sender.changed.L = &e.sender.mu
	defer e.sender.update(func() { e.sender.closed = true })
	limit := reattachTime
	if r != nil {
		if len(r.Stdin) > 0 {
			e.streams.Stdin, e.request = bytes.NewReader(r.Stdin), new(*r)
			e.request.Stdin = nil
		}
		limit = cmp.Or(time.Duration(min(max(0, r.TimeoutMS), 1<<32))*time.Millisecond, time.Minute)
	}
	e.timeLeft = limit
	e.overdue = time.AfterFunc(limit+startSlack, func() {
		cancel(abort{fault.New(fault.DeadlineExceeded, "sandbox %s did not respond within %s", sandboxID, limit)})
	})
	defer e.overdue.Stop()
	exit, err := e.run(session)
	if err == nil && e.lost > 0 {
		err = publicError(fault.New(fault.OutputLost, "%d bytes of the command's output were dropped while the client was disconnected; it exited with status %d", e.lost, exit.Code))
	}
	return exit, err
}

// run connects until the command ends, or reconnecting is pointless.
func (e *execSession) run(ctx context.Context) (ExecExit, error) {
	var failedAt time.Time // of the first failure since the last connection
	for delays := backoff.New(25*time.Millisecond, time.Second); ; {
		ticket := e.ticket
		exit, err := e.connect(ctx)
		cut, interrupted := errors.AsType[interruption](err)
		switch {
		case err != nil && ctx.Err() != nil:
			return exit, canceled(ctx)
		case !interrupted:
			return exit, err
		case failedAt.IsZero(), e.ticket != ticket:
			failedAt = time.Now()
			delays.Reset()
		}
		if errors.Is(cut.error, errSlow) {
			e.slowness = min(2*e.slowness, streamSilence)
		} else if errors.Is(cut.error, wsstream.ErrSilent) {
			e.silence = min(2*e.silence, streamSilence)
		}
		if time.Since(failedAt) >= e.patience(cut) {
			return exit, cut.error
		}
		if e.streams.Reconnecting != nil {
			e.streams.Reconnecting(cut.error)
		}
		if delays.Wait(ctx) != nil {
			return exit, canceled(ctx)
		}
	}
}

// canceled returns the error of a session whose context has ended.
func canceled(ctx context.Context) error {
	if own, ok := errors.AsType[abort](context.Cause(ctx)); ok {
		return publicError(own.error)
	}
	return callError(ctx, fault.Wrap(fault.PeerUnavailable, ctx.Err(), "the command's output stream was interrupted"))
}

// patience returns how long the session keeps trying after err.
func (e *execSession) patience(err interruption) time.Duration {
	switch {
	case !e.ready && err.dialing:
		return e.client.dialPatience(err.error)
	case !e.ready && errors.Is(err.error, errSlow):
		return e.timeLeft // the sandbox may be moving
	case !e.ready:
		return e.client.startPatience(err.error) // nothing has run yet
	case e.position.CommandID == "":
		return 0
	}
	return reattachTime
}

// connect serves one connection.
func (e *execSession) connect(ctx context.Context) (ExecExit, error) {
	q := query{"sandbox_id": {e.sandboxID}}.flag("reattach", !e.streams.DisableReattach)
	if e.position.CommandID != "" {
		q.set("command_id", e.position.CommandID).set("ticket", e.ticket).set("offset", strconv.FormatInt(e.position.Offset, 10))
	}
	if !e.ready && e.client.caller.RetryTime <= 0 {
		e.silence = streamSilence // there is no second attempt
	}
	conn, err := wsstream.Dial(ctx, e.client.caller, q.on("/cube/sandbox/exec"), e.silence)
	switch {
	case err == nil:
	case errors.Is(err, wsstream.ErrNoUpgrade) && e.position.CommandID == "":
		return ExecExit{}, errUsePlainExec
	case fault.Of(err).Class.Retry: // also ErrNoUpgrade, since the next master may be newer
		return ExecExit{}, interruption{publicError(err), true}
	default:
		return ExecExit{}, callError(ctx, err)
	}
	conn.SetSilenceLimit(e.silence + firstSilence/2)
	var once sync.Once
	hangUp := func() {
		once.Do(func() {
			time.AfterFunc(hangUpTime, conn.Abort)
			_ = conn.Send(StreamMessage{HangUp: true}) // otherwise the grace period ends the command
		})
	}
	defer context.AfterFunc(ctx, func() {
		if e.detached() {
			conn.Abort()
		} else {
			hangUp()
		}
	})()
	exit, err := e.receive(ctx, conn)
	e.sender.update(func() { e.sender.conn = nil })
	if _, interrupted := errors.AsType[interruption](err); interrupted || e.detached() {
		conn.Abort()
		return exit, err
	}
	hangUp()
	// Closing with unread output would reset the connection, and could destroy the hang-up.
	drain := func() {
		for failed := error(nil); failed == nil; {
			_, _, failed = conn.Receive()
		}
		conn.Abort()
	}
	if err == nil {
		go drain()
	} else {
		drain()
	}
	return exit, err
}

// receive handles the messages of one connection.
func (e *execSession) receive(ctx context.Context, conn *wsstream.Conn) (ExecExit, error) {
	stdout, stderr := cmp.Or(e.streams.Stdout, io.Discard), cmp.Or(e.streams.Stderr, io.Discard)
	// A master that has lost its database may send nothing but keepalives. So may one that waits for a move.
	waiting, limit := time.Now(), max(e.silence, e.slowness)
	slow := time.AfterFunc(limit, conn.Abort)
	if !e.ready && e.client.caller.RetryTime <= 0 {
		slow.Stop()
	}
	for first := true; ; first = false {
		channel, data, m, err := receive(conn)
		for ; err == nil && first && m.Waking; channel, data, m, err = receive(conn) { // a new connection would lose its turn
			if waiting = time.Now(); slow.Stop() {
				slow.Reset(limit)
			}
			if e.overdue.Stop() {
				e.overdue.Reset(e.timeLeft + startSlack)
			}
			if m.AwaitsGPU && e.streams.AwaitingGPU != nil {
				e.streams.AwaitingGPU()
			}
		}
		switch slow.Stop(); {
		case err != nil && first && time.Since(waiting) >= limit:
			return ExecExit{}, interruption{error: errSlow}
		case err != nil:
			return ExecExit{}, interruption{error: publicError(fault.Wrap(fault.PeerUnavailable, err, "the command's output stream was interrupted"))}
		case ctx.Err() != nil:
			return ExecExit{}, ctx.Err()
		case m.Error != nil:
			if err = detailError(m.Error); !e.started {
				err = refusal(m.Error)
			}
			if m.Reconnect {
				err = interruption{error: err}
			}
			return ExecExit{}, err
		case m.Exit != nil:
			return *m.Exit, nil
		case m.Ready != nil && first:
			defer e.timeConnection(*m.Ready)()
			err = e.begin(conn, *m.Ready)
		case m.PID != 0:
			e.setStarted(m.PID)
		case m.Ack != 0:
			e.sender.update(func() { e.sender.acknowledge(m.Ack) })
		case channel == wsstream.Output:
			err = e.write(stdout, data)
		case channel == wsstream.Stderr:
			err = e.write(stderr, data)
		}
		if err != nil {
			return ExecExit{}, err
		}
	}
}

// timeConnection enforces the command's timeout until its result is called. The master does that only on the
// connection that starts the command, and a guest may not.
func (e *execSession) timeConnection(ready StreamReady) (end func()) {
	began := time.Now()
	if e.overdue.Stop(); ready.PID != 0 && e.request != nil {
		e.overdue.Reset(e.timeLeft + startSlack)
	}
	return func() {
		e.overdue.Stop()
		e.timeLeft -= time.Since(began)
	}
}

// begin starts or continues the command on a new connection.
func (e *execSession) begin(conn *wsstream.Conn, ready StreamReady) error {
	if ready.Offset < e.position.Offset || ready.PID == 0 && (e.started || e.request == nil) {
		return publicError(fault.New(fault.CommandLost, "sandbox %s has an earlier state of the command", e.sandboxID))
	}
	first := !e.ready
	if first && e.client.caller.RetryTime <= 0 {
		e.silence = firstSilence // from now on there are further attempts
		conn.SetSilenceLimit(e.silence + firstSilence/2)
	}
	e.lost += ready.Offset - e.position.Offset
	e.ready, e.ticket, e.position = true, ready.Ticket, ExecPosition{ready.CommandID, ready.Offset}
	if ready.CommandID == "" {
		conn.SetSilenceLimit(streamSilence)
	} else if e.streams.Attached != nil {
		e.streams.Attached(e.position)
	}
	var start *StreamMessage
	if ready.PID == 0 {
		start = &StreamMessage{Start: e.request, Input: e.streams.Stdin != nil}
	} else {
		e.setStarted(ready.PID)
	}
	if !e.sender.attach(conn, ready, start, first) {
		return publicError(fault.New(fault.CommandLost, "sandbox %s has an earlier state of the command's input", e.sandboxID))
	}
	if first && e.streams.Stdin != nil {
		go func() {
			if err := e.sender.read(e.streams.Stdin); err != nil {
				e.cancel(abort{fault.Wrap(fault.PeerUnavailable, err, "read the command's input")})
			}
		}()
	}
	return nil
}

func (e *execSession) setStarted(pid uint32) {
	if !e.started && e.streams.Started != nil {
		e.streams.Started(pid)
	}
	e.started = true
}

func (e *execSession) write(w io.Writer, data []byte) error {
	if _, err := w.Write(data); err != nil {
		return err
	}
	if e.position.Offset += int64(len(data)); e.position.CommandID != "" {
		e.sender.consumed(e.position.Offset)
	}
	return nil
}
