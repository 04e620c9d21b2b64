package gateway

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const maxRetryDelay = 15 * time.Second

// outage is a period in which a session's model has only failed. It spans requests, so that an
// agent's own retries do not prolong it.
type outage struct {
	since, last time.Time // its first and latest failure
	givenUp     time.Time // when the agent was first told to stop
}

// await sends the request until the model accepts it. Agents differ in what they retry and for how long,
// so the gateway waits out a rate limit or an outage for them. If it returns no response, the request is
// over, and the error is the handler's result.
func (g *Gateway) await(c *modelCall) (*http.Response, error) {
	for delays := backoff.New(min(time.Second, g.modelRetryTime/100), maxRetryDelay); ; {
		c.start = time.Now()
		resp, err := c.send(c.Context(), g.transports, g.modelTimeout)
		var requestedDelay time.Duration
		switch {
		case err != nil:
			// The model may be working on a request that the client or the gateway gave up on.
			c.meter.billable = errors.Is(err, errSilent) || c.Context().Err() != nil
			// A model that has never responded probably has the wrong URL.
			if err = c.connectError(err); c.meter.billable || fault.Of(err) != fault.ModelUnavailable || !c.exec.modelServed.Load() && c.firstFailure.IsZero() {
				return nil, g.modelFailed(c, err)
			}
		case resp.StatusCode/100 == 2:
			if err = c.overloadEvent(resp); err == nil {
				return resp, nil
			}
			resp.Body.Close()
		default:
			r := c.readRejection(resp)
			if !r.transient() {
				g.modelRejected(c, r)
				return nil, nil
			}
			err, requestedDelay = r.err, max(retryAfter(resp.Header, time.Now()), geminiRetryDelay(r.body))
		}
		// The jitter keeps parallel runs from hitting a rate limit in step.
		delay := delays.Next()
		if !g.pause(c, err, requestedDelay, delay/2+rand.N(delay/2+1)) { // not a secret
			c.stop(err)
			return nil, nil
		}
	}
}

var transientEvent = lazyregexp.New(`"(type|code)":\s*("(overloaded_error|api_error|server_error|rate_limit\w*)"|429|5\d\d)`)

// overloadEvent returns the error of a stream whose first event stands for a 429 or 5xx. It leaves the
// whole body to be read.
func (c *upstreamCall) overloadEvent(resp *http.Response) error {
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		return nil
	}
	var head bytes.Buffer
	lines := bufio.NewScanner(io.TeeReader(io.LimitReader(resp.Body, maxErrorBody), &head))
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&head, resp.Body), resp.Body}
	for lines.Scan() { // the next read repeats an error
		if data, ok := bytes.CutPrefix(lines.Bytes(), []byte("data:")); ok {
			var m meter
			if m.observe(newRedactor(c.model.GetKey(), minKeyInError).redact(data)); m.failure != "" && transientEvent.MatchString(string(data)) && !contextExceeded.MatchString(m.failure) {
				return c.eventError(m.failure)
			}
			break
		}
	}
	return nil
}

// pause records a failure and sleeps before the next attempt, for at least the time that the server
// asked for. It reports false if there should be none.
func (g *Gateway) pause(c *modelCall, err error, requestedDelay, delay time.Duration) bool {
	if g.failed(c.request, c.start, err) == 0 {
		return false
	}
	e, now := c.exec, time.Now()
	e.mu.Lock()
	if c.firstFailure.IsZero() {
		c.firstFailure = now
	}
	if now.Sub(e.outage.last) > max(g.modelRetryTime, time.Minute) {
		e.outage = outage{since: c.firstFailure}
	}
	e.outage.last, e.failures = now, 0 // time limits these attempts, not their number
	left := g.modelRetryTime - max(now.Sub(e.outage.since), now.Sub(c.firstFailure))
	disobeyed := !e.outage.givenUp.IsZero() && c.received.After(e.outage.givenUp)
	if left <= requestedDelay && e.outage.givenUp.IsZero() {
		e.outage.givenUp = now
	}
	e.mu.Unlock()
	if disobeyed { // some agents retry whatever the status
		g.failRun(e, err)
		return false
	}
	g.warnRun(e, err)
	return left > requestedDelay && backoff.Sleep(c.Context(), min(left, requestedDelay+delay)) == nil
}

// retryAfter returns how long a response asks its client to wait, or 0.
func retryAfter(h http.Header, now time.Time) time.Duration {
	seconds, err := strconv.ParseFloat(h.Get("Retry-After"), 64)
	if ms, badMS := strconv.ParseFloat(h.Get("Retry-After-Ms"), 64); badMS == nil {
		seconds = ms / 1000
	} else if err != nil {
		at, _ := http.ParseTime(h.Get("Retry-After")) // a malformed date is in the past
		seconds = at.Sub(now).Seconds()
	}
	if seconds > 0 {
		return time.Duration(min(seconds, 1e9) * float64(time.Second))
	}
	return 0
}
