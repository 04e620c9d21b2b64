package access

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/wsstream"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	// closeSilence is how long a silent client has to close a socket after its last message. If the
	// master closed first, the client's next keepalive would reset the connection and destroy unread output.
	closeSilence = 30 * time.Second
	// abortDelay lets an error reach the client before its connection is closed.
	abortDelay = time.Second
	// hangUpTimeout is how long a hang-up has to reach the guest after its client has left.
	hangUpTimeout = 5 * time.Second
)

var (
	errDisconnected = fault.New(fault.Cancelled, "the client disconnected")
	errInputEnded   = errors.New("further messages are ignored")
)

// Socket returns the handler of a route that needs a WebSocket.
func Socket(f func(http.ResponseWriter, *http.Request) error) httpapi.Handler {
	return httpapi.Handler{
		Serve: httpapi.OrError(f), Out: openapi.JSON(client.StreamMessage{}), Status: []int{http.StatusSwitchingProtocols},
	}
}

// socket is the WebSocket of a command, a port or a log.
type socket struct {
	*wsstream.Conn
	ctx      context.Context // ends with the request, with the client's connection, or by cancel
	cancel   context.CancelCauseFunc
	stopping context.Context // ends when the master begins to stop
	messages chan message
	hungUp   atomic.Bool
}

// message is a client's input, or one of its text messages.
type message struct {
	client.StreamMessage
	input []byte
}

// interruption marks an error after which the client should connect again.
type interruption struct{ error }

func (i interruption) Unwrap() error { return i.error }

// serveSocket upgrades a request and calls run, whose error becomes the last message. It upgrades
// first, so that keepalives flow while run waits for a sandbox.
func (svc *Service) serveSocket(w http.ResponseWriter, r *http.Request, sandboxID string, run func(*socket) error) error {
	if err := spec.CheckSandboxID(sandboxID); err != nil {
		return err
	}
	if !wsstream.Requested(r) {
		if _, err := svc.DB.Sandbox(r.Context(), sandbox.ID(sandboxID)); err != nil {
			return err
		}
		return &fault.Error{
			Code: fault.Unsupported, Message: r.Pattern + " needs a WebSocket",
			Remedy: "use POST, or make the reverse proxy pass on the Upgrade and Connection headers",
		}
	}
	stopping, done := serve.Hijacking(r.Context())
	defer done()
	conn, err := wsstream.Accept(w, r)
	if err != nil {
		return nil //nolint:nilerr // Accept has responded
	}
	s := &socket{Conn: conn, stopping: stopping, messages: make(chan message)}
	s.ctx, s.cancel = context.WithCancelCause(r.Context())
	defer s.cancel(nil)
	defer context.AfterFunc(r.Context(), s.abortSoon)()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		s.receive(func(m message) (func(), error) {
			return svc.reserveInputMemory(s.ctx, sandboxID, m.StreamMessage, m.input)
		})
	}()
	if err = run(s); err != nil && s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}
	s.cancel(nil)
	_, reconnect := errors.AsType[interruption](err)
	if err != nil && !errors.Is(err, errDisconnected) {
		detail := serve.RecordError(w, r, err)
		// The client may have disconnected.
		_ = conn.Send(client.StreamMessage{Error: (*client.ErrorDetail)(&detail), Reconnect: reconnect})
	}
	if reconnect || s.hungUp.Load() { // The client needs no unread output.
		conn.Close()
	}
	conn.SetSilenceLimit(closeSilence)
	<-closed
	conn.Abort()
	return nil
}

// abortSoon interrupts a Send to a client that does not read.
func (s *socket) abortSoon() { time.AfterFunc(abortDelay, s.Abort) }

// receive passes on the client's messages until s.ctx ends, and discards them until the connection does.
// Only the first can wait for the sandbox to wake, and reserve counts it meanwhile.
func (s *socket) receive(reserve func(message) (release func(), _ error)) {
	for first := true; ; first = false {
		channel, data, err := s.Receive()
		var m message
		switch {
		case errors.Is(err, fault.InvalidInput):
		case err != nil && s.hungUp.Load():
			time.AfterFunc(hangUpTimeout, func() { s.cancel(errDisconnected) })
			return
		case err != nil:
			s.cancel(errDisconnected)
			return
		case channel == wsstream.Text:
			err = httpapi.Unmarshal(data, &m.StreamMessage)
		case channel == wsstream.Input:
			m.input = data
		default:
			err = fault.New(fault.InvalidInput, "a client sends data only on channel %d", wsstream.Input)
		}
		release := func() {}
		if first && err == nil {
			release, err = reserve(m)
		}
		if err != nil {
			s.cancel(err)
			continue
		}
		if m.HangUp {
			s.hungUp.Store(true)
		}
		select {
		case s.messages <- m:
		case <-s.ctx.Done():
			if m.HangUp {
				s.Close() // The client waits for this.
			}
		case <-s.Done():
		}
		release()
	}
}

// handle calls f with each message until s.ctx ends. An error from f ends the socket, except errInputEnded.
func (s *socket) handle(f func(message) error) {
	for ignore := false; ; {
		select {
		case <-s.ctx.Done():
			return
		case m := <-s.messages:
			if ignore {
				continue
			}
			if err := f(m); errors.Is(err, errInputEnded) {
				ignore = true
			} else if err != nil {
				s.cancel(err)
			}
		}
	}
}
