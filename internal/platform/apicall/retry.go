package apicall

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// Repeat says whether a request may be sent again although it may have had its effect.
type Repeat int

// The values of Repeat.
const (
	Never        Repeat = iota // only if it was not sent at all
	OnFailover                 // after the failure of a replica or of its database
	OnHostOutage               // also while the host that it needs may be restarting
)

const (
	firstRetryDelay = 25 * time.Millisecond
	maxRetryDelay   = time.Second
	// refusedTime limits the retries of refused connections. A load balancer stays up while a replica
	// restarts, so these usually mean a wrong address or a stopped server.
	refusedTime = 300 * time.Millisecond
	// firstPatience is the silence after which a call looks for another replica. From the third time
	// on it doubles, because the call may be slow for a reason that keepalives cannot show.
	firstPatience = 2 * KeepAliveInterval
	// lastPatience is the silence after which a call that cannot be repeated fails.
	lastPatience = 15 * KeepAliveInterval
)

// headerElapsed has the milliseconds since the first attempt of a repeated request.
const headerElapsed = "X-Paddock-Elapsed-Ms"

// Elapsed returns the time that a request's earlier attempts took.
func Elapsed(h http.Header) time.Duration {
	ms, _ := strconv.ParseUint(h.Get(headerElapsed), 10, 32) // 0 unless it is a number
	return time.Duration(ms) * time.Millisecond
}

// Repeating returns a copy of c for calls that may be repeated.
func (c Caller) Repeating(r Repeat) Caller {
	c.Repeat = r
	return c
}

// Open is Do for a GET request, with the retries that c allows until the response begins.
func (c Caller) Open(ctx context.Context, path string) (resp *http.Response, err error) {
	err = c.retry(ctx, http.MethodGet, path, nil, "", func(r *http.Response) error {
		resp = r
		return nil
	})
	return resp, err
}

// retry sends a request until receive accepts a successful response, or a failure is final. receive must
// close the response's body. Like a transport, retry closes the request's.
func (c Caller) retry(ctx context.Context, method, path string, body io.Reader, contentType string, receive func(*http.Response) error) error {
	if c.RetryTime <= 0 {
		resp, err := c.Do(ctx, method, path, body, contentType) //nolint:bodyclose // receive closes it
		if err != nil {
			return err
		}
		return receive(resp)
	}
	if closer, ok := body.(io.Closer); ok {
		defer closer.Close()
	}
	var content *replay
	if body != nil {
		content = newReplay(body)
	}
	patience := firstPatience
	if c.Repeat == Never {
		patience = lastPatience
	}
	var failedAt time.Time // of the first failure
	silences := 0
	repeated := false // an earlier attempt may have had its effect
	start, prepare := time.Now(), c.Prepare
	c.Prepare = func(r *http.Request) {
		if repeated {
			r.Header.Set(headerElapsed, strconv.FormatInt(time.Since(start).Milliseconds(), 10))
		}
		if prepare != nil {
			prepare(r)
		}
	}
	for delays := backoff.New(firstRetryDelay, maxRetryDelay); ; {
		resp, err := c.attempt(ctx, method, path, content, contentType, patience) //nolint:bodyclose // receive closes it
		if err == nil {
			if err = receive(resp); err == nil {
				return nil
			}
		}
		if s, ok := errors.AsType[*StatusError](err); ok {
			s.Repeated = repeated
		}
		if failedAt.IsZero() {
			failedAt = time.Now()
		}
		limit := c.RetryTimeAfter(err)
		waiting := repeated && limit > 0 && time.Since(start) < c.Wait
		if ctx.Err() != nil || time.Since(failedAt) >= limit && !waiting {
			return err
		}
		if delays.Wait(ctx) != nil {
			return ctx.Err()
		}
		if content != nil && !content.rewind() {
			return err
		}
		if repeated = repeated || !isDialError(err); errors.Is(err, errSilent) {
			silences++
			patience = firstPatience << max(0, silences-2)
		}
	}
}

// attempt is Do with keepalives. It fails with errSilent if they stop.
func (c Caller) attempt(ctx context.Context, method, path string, content *replay, contentType string, patience time.Duration) (*http.Response, error) {
	p, prepare := &progress{at: time.Now()}, c.Prepare
	c.Prepare = func(r *http.Request) {
		if r.Header.Set(HeaderKeepAlive, KeepAliveOn); r.Body != nil {
			if r.ContentLength = content.length; c.Ordered {
				r.Header.Set("Expect", "100-continue")
			}
		}
		if prepare != nil {
			prepare(r)
		}
	}
	var body io.Reader
	if content != nil {
		body = content.reader(p)
	}
	call, cancel := context.WithCancelCause(ctx)
	watching, stop := context.WithCancel(call)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		c.watch(watching, p, patience, func() { cancel(errSilent) })
	}()
	resp, err := c.do(call, method, path, body, contentType, p)
	stop()
	<-watched
	if errors.Is(context.Cause(call), errSilent) {
		if err == nil {
			_ = resp.Body.Close() // it can no longer be read
		}
		err = fault.Wrap(fault.PeerUnavailable, errSilent, "%s at %s", c.Peer, c.Base)
	}
	if err != nil {
		cancel(nil)
		return nil, err
	}
	received := resp.Body
	resp.Body = readCloser{received, func() error {
		defer cancel(nil)
		return received.Close()
	}}
	return resp, nil
}

// RetryTimeAfter returns how long after its first failure a call that has failed with err is tried again.
func (c Caller) RetryTimeAfter(err error) time.Duration {
	s, answered := errors.AsType[*StatusError](err)
	switch {
	case isDialError(err):
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Timeout() || errors.As(err, new(*net.DNSError)) {
			return 0
		}
		return min(c.RetryTime, refusedTime)
	case c.Repeat == Never:
		return 0
	case !answered:
		if isInterrupted(err) {
			return c.RetryTime
		}
	case s.foreign:
		if isGatewayStatus(s.Status) {
			return c.RetryTime
		}
	case errors.Is(err, fault.ServerStopping):
		return c.RetryTime
	case errors.Is(err, fault.StoreUnavailable):
		return c.RetryTime / 3 // enough to reach another replica; an outage of them all should be reported
	case errors.Is(err, fault.HostUnreachable) && c.Repeat == OnHostOutage && s.retryAfter < c.RetryTime:
		return c.RetryTime
	}
	return 0
}

// isGatewayStatus reports whether a load balancer may send status when a replica fails. Traefik uses 500 for
// the errors of its transport that it does not classify.
func isGatewayStatus(status int) bool {
	return status == http.StatusInternalServerError || status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
}

// isDialError reports whether a request failed before it was sent.
func isDialError(err error) bool {
	if route, ok := errors.AsType[*RouteError](err); ok && route.Unsent {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isInterrupted reports whether a connection broke, as opposed to reaching the wrong kind of server.
func isInterrupted(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op != "remote error" // a TLS alert
	}
	for _, broken := range []error{errSilent, io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, broken) {
			return true
		}
	}
	// net/http does not export these errors.
	f, ok := errors.AsType[*fault.Error](err)
	return ok && f.Cause != nil && (f.Cause.Error() == "http: server closed idle connection" ||
		strings.Contains(f.Cause.Error(), "connection broken: malformed MIME header")) // cut within the response's head
}
