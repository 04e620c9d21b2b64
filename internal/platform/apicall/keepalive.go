package apicall

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// A request with HeaderKeepAlive lets the server defer a response that is slow to begin. It then sends the
// status 200 with the type ContentDeferred, a line feed every KeepAliveInterval, a DeferredHead as one
// line of JSON, and the response's body. A server that can do so sets the header in its response.
const (
	HeaderKeepAlive   = "X-Paddock-Keepalive"
	KeepAliveOn       = "true"
	ContentDeferred   = "application/x-paddock-deferred"
	KeepAliveInterval = time.Second
	// MinSilence is how long a client waits for a keepalive before it may repeat its request elsewhere.
	MinSilence = firstPatience + probeGrace
)

// DeferredHead is the real status and header of a deferred response.
type DeferredHead struct {
	Status int         `json:"status"`
	Header http.Header `json:"header"`
}

const (
	maxDeferredHead = 16 << 10
	// probeGrace lets a server that has just woken up send a keepalive for the call too.
	probeGrace = KeepAliveInterval + 250*time.Millisecond
	// minUploadRate, in bytes per second, allows for a load balancer that passes a body on only after it
	// has all of it. The server sends no keepalives until then.
	minUploadRate = 1 << 20
)

// errSilent is the cause of an attempt that was abandoned because its server stopped sending keepalives.
var errSilent = errors.New("the replica stopped responding")

// progress records the signs of life of one attempt. It is safe for concurrent use.
type progress struct {
	mu       sync.Mutex
	at       time.Time
	sent     int64 // bytes of the request body
	deferred bool  // a keepalive has arrived
	excused  bool  // the body's source is the one that is slow, or the body cannot be sent again
}

// awaitSource precedes a read of the request body, and addSent follows it.
func (p *progress) awaitSource() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.excused = true
}

func (p *progress) addSent(n int, replayable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.sent, p.excused = time.Now(), p.sent+int64(n), !replayable
}

func (p *progress) addKeepAlive() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, p.deferred = time.Now(), true
}

// remaining returns how much longer the server may be silent, and whether it has sent a keepalive.
func (p *progress) remaining(patience time.Duration) (_ time.Duration, deferred bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.deferred {
		if p.excused {
			return patience, false
		}
		patience += time.Duration(p.sent/minUploadRate) * time.Second
	}
	return patience - time.Since(p.at), p.deferred
}

// watch abandons an attempt whose server has been silent for patience while a replica that sends
// keepalives is ready. Without such a replica, the server may be an older one that is merely slow, and
// another attempt would fare no better.
func (c Caller) watch(ctx context.Context, p *progress, patience time.Duration, abandon func()) {
	for wait := patience; backoff.Sleep(ctx, wait) == nil; {
		var deferred bool
		if wait, deferred = p.remaining(patience); wait > 0 {
			continue
		}
		// A call that cannot be repeated is given up only if its own server is known to send keepalives.
		if wait = probeTimeout; !deferred && c.Repeat == Never {
			continue
		}
		ready, older, own := c.sharedProbe(ctx)
		switch {
		case older && !deferred:
			return
		case !ready:
			continue
		}
		until := time.Now().Add(probeGrace)
		if own && rand.IntN(2) == 0 { // or a round-robin load balancer might give every attempt to the same replica
			c.probe(c.probeRequest(ctx))
		}
		if backoff.Sleep(ctx, time.Until(until)) != nil {
			return
		}
		if wait, _ = p.remaining(patience); wait <= 0 {
			abandon()
			return
		}
	}
}

// awaitDeferred replaces a deferred response with the one that it carries.
func (c Caller) awaitDeferred(resp *http.Response, p *progress) error {
	body := bufio.NewReaderSize(resp.Body, maxDeferredHead)
	for {
		line, err := body.ReadSlice('\n')
		if err != nil {
			return c.readError(err)
		}
		if p.addKeepAlive(); len(line) == 1 {
			continue
		}
		var head DeferredHead
		if err := json.Unmarshal(line, &head); err != nil {
			return fault.Wrap(fault.PeerUnavailable, err, "deferred response from the %s at %s", c.Peer, c.Base)
		}
		resp.StatusCode, resp.Status, resp.Header = head.Status, fmt.Sprint(head.Status, " ", http.StatusText(head.Status)), head.Header
		resp.Body = readCloser{body, resp.Body.Close}
		if length, err := strconv.ParseInt(head.Header.Get("Content-Length"), 10, 64); err == nil && length >= 0 {
			resp.ContentLength, resp.Body = length, readCloser{&exactReader{body, length}, resp.Body.Close}
		}
		return nil
	}
}

// exactReader fails if its source ends before the announced length.
type exactReader struct {
	from    io.Reader
	missing int64
}

func (r *exactReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if r.missing -= int64(n); r.missing > 0 && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

type readCloser struct {
	io.Reader
	close func() error
}

func (r readCloser) Close() error { return r.close() }
