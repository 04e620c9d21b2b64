package workspaces

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	// maxEventSize bounds one event. An entry has up to 256 KiB, which JSON escapes can multiply by six.
	maxEventSize = 4 << 20
	// streamSilence is how long a stream may be silent before it counts as lost.
	// The server sends a keep-alive every 15 seconds.
	streamSilence = time.Minute
)

// NoEntries, as the position for [Client.Follow], selects only changes to the run.
const NoEntries int64 = math.MaxInt64

// Event is an item of a run's stream. Exactly one field is set.
type Event struct {
	Entry *Entry
	// Run is the run's state. It follows the entries that led to that state, and
	// the same state may be reported more than once.
	Run *Run
}

// Follow iterates over the entries of a run's thread whose Seq is greater than
// after, and over changes to the run, until the run's phase is done and its
// publication, if any, has a result. An error ends the iteration.
//
// If the connection is lost, Follow reconnects until ctx ends, regardless of
// [WithRetryTime]. It yields each entry once and in order.
func (c *Client) Follow(ctx context.Context, runID string, after int64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		s := &stream{client: c, runID: runID, after: after, yield: yield, delays: backoff.New(firstRetryDelay, maxRetryDelay)}
		for {
			err := s.read(ctx)
			switch {
			case err == nil:
				return
			case ctx.Err() != nil:
				yield(Event{}, ctx.Err())
				return
			case !s.transient(err):
				yield(Event{}, publicError(err))
				return
			}
			c.onRetry(publicError(err))
			if err := s.delays.Wait(ctx); err != nil {
				yield(Event{}, err)
				return
			}
		}
	}
}

// stream is the state of one call of Follow, across connections.
type stream struct {
	client *Client
	runID  string
	after  int64 // Seq of the last entry yielded
	yield  func(Event, error) bool
	delays *backoff.Backoff
}

// transient also accepts the refusals of a server that has too many streams or
// has lost its database.
func (s *stream) transient(err error) bool {
	return s.client.transient(err) || fault.Of(err).Class.Retry && !errors.Is(err, fault.PeerUnavailable)
}

// read consumes one connection. It returns nil when the iteration is over.
func (s *stream) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(streamSilence, cancel)
	defer watchdog.Stop()
	resp, err := s.client.do(ctx, http.MethodGet, apiPath("runs", s.runID, "thread", "events"), nil, func(r *http.Request) {
		r.Header.Set("Accept", "text/event-stream")
		r.Header.Set("Last-Event-ID", strconv.FormatInt(s.after, 10))
	})
	if errors.Is(err, context.Canceled) {
		return s.client.readError(errors.New("it did not arrive in time"))
	} else if err != nil {
		return err
	}
	defer resp.Body.Close()
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		return s.malformed(errors.New("it is not an event stream"))
	}

	lines := bufio.NewScanner(watchedReader{resp.Body, watchdog})
	lines.Buffer(nil, maxEventSize)
	var name string
	var data []byte
	for lines.Scan() {
		field, value, _ := bytes.Cut(lines.Bytes(), []byte(":"))
		switch {
		case string(field) == "event":
			name = string(bytes.TrimSpace(value))
		case string(field) == "data":
			if data = append(append(data, value...), '\n'); len(data) > maxEventSize {
				return s.malformed(bufio.ErrTooLong)
			}
		case len(lines.Bytes()) == 0: // only a blank line completes an event, so a partial one is dropped
			if done, err := s.dispatch(name, data); done || err != nil {
				return err
			}
			name, data = "", data[:0]
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return s.malformed(err)
	case err != nil:
		return s.client.readError(err)
	}
	return s.client.readError(io.ErrUnexpectedEOF)
}

// dispatch handles one event, and reports whether the iteration is over. It ignores unknown events.
func (s *stream) dispatch(name string, data []byte) (done bool, err error) {
	var event Event
	switch name {
	case "entry":
		event.Entry = new(Entry)
		if err := json.Unmarshal(data, event.Entry); err != nil {
			return false, s.malformed(err)
		}
		if event.Entry.Seq <= s.after {
			return false, nil
		}
		if event.Entry.Seq != s.after+1 {
			return false, s.malformed(fmt.Errorf("entry %d follows entry %d", event.Entry.Seq, s.after))
		}
		s.after = event.Entry.Seq
	case "run":
		event.Run = new(Run)
		if err := json.Unmarshal(data, event.Run); err != nil {
			return false, s.malformed(err)
		}
	case "error":
		var refusal struct {
			Error fault.Detail `json:"error"`
		}
		if err := json.Unmarshal(data, &refusal); err != nil {
			return false, s.malformed(err)
		}
		return false, fault.Parse(refusal.Error, 0)
	default:
		return name == "end", nil
	}
	s.delays.Reset()
	return !s.yield(event, nil), nil
}

func (s *stream) malformed(err error) error { return permanentError{s.client.readError(err)} }

// watchedReader runs a timer only while a read is blocked, so that a slow consumer
// does not look like a silent server.
type watchedReader struct {
	r     io.Reader
	timer *time.Timer
}

func (w watchedReader) Read(p []byte) (int, error) {
	w.timer.Reset(streamSilence)
	defer w.timer.Stop()
	return w.r.Read(p)
}
