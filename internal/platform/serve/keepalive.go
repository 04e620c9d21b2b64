package serve

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// maxPrefetch is the largest request body that KeepAlive reads before it calls the handler.
const maxPrefetch = 64 << 10

// KeepAlive defers the slow responses of next for clients that ask for it; see apicall.HeaderKeepAlive.
// Such a client can tell a slow call from a frozen server, and a load balancer never finds the call idle.
// No keepalives are sent while rd's check fails, so that the client also leaves a server that waits for
// a database that it has lost.
func KeepAlive(rd *Readiness, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(apicall.HeaderKeepAlive) == "" {
			next.ServeHTTP(w, r)
			return
		}
		d := &deferringWriter{out: w, header: http.Header{}, readiness: rd, sentAt: time.Now()}
		r = r.Clone(context.WithValue(r.Context(), deferringKey{}, d))
		r.Header.Del(apicall.HeaderKeepAlive) // next may forward the request
		w.Header().Set(apicall.HeaderKeepAlive, apicall.KeepAliveOn)
		d.watchBody(r)
		d.mu.Lock()
		d.timer = time.AfterFunc(apicall.KeepAliveInterval, d.tick)
		d.mu.Unlock()
		defer d.stop() // also after a panic
		next.ServeHTTP(d, r)
		d.WriteHeader(http.StatusOK)
	})
}

type deferringKey struct{}

// MayBeAbandoned reports whether the client of a request may have repeated it elsewhere and gone on, because
// this server was silent for too long. Not every load balancer passes a disconnect on. It is true only for a
// small request, which a client that is still waiting can send again.
func MayBeAbandoned(ctx context.Context) bool {
	d, ok := ctx.Value(deferringKey{}).(*deferringWriter)
	if !ok {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.prefetched && (d.lapsed || time.Since(d.sentAt) > apicall.MinSilence)
}

// deferringWriter sends keepalives until its handler begins the response.
type deferringWriter struct {
	out        http.ResponseWriter
	header     http.Header // the handler's; a keepalive must not touch it
	readiness  *Readiness
	received   atomic.Bool // the whole request body was read, which a response would prevent
	prefetched bool

	mu       sync.Mutex
	sentAt   time.Time // of the last keepalive, or the start
	lapsed   bool      // two keepalives were further apart than apicall.MinSilence
	timer    *time.Timer
	deferred bool // the status 200 was sent
	stopped  bool // out belongs to the handler
}

// watchBody sets d.received at the end of r's body. It reads a small body at once, because only then does
// net/http notice a disconnect. A server that was frozen thus drops the requests whose clients have left.
func (d *deferringWriter) watchBody(r *http.Request) {
	if r.ContentLength == 0 {
		d.received.Store(true)
		return
	}
	if r.ContentLength > 0 && r.ContentLength <= maxPrefetch {
		setBodyTimeout(d.out, r, bodyTimeout)
		content, err := io.ReadAll(r.Body)
		if err != nil {
			panic(http.ErrAbortHandler) // the client has disconnected or stalled
		}
		r.Body = io.NopCloser(bytes.NewReader(content))
		d.received.Store(true)
		d.prefetched = true
		return
	}
	r.Body = watchedBody{r.Body, &d.received}
}

type watchedBody struct {
	io.ReadCloser
	ended *atomic.Bool
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF { //nolint:errorlint // io.Reader returns io.EOF unwrapped
		b.ended.Store(true)
	}
	return n, err
}

func (d *deferringWriter) tick() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped {
		return
	}
	d.timer.Reset(apicall.KeepAliveInterval)
	if d.readiness.refresh(); !d.received.Load() || d.readiness.isFailing() {
		return
	}
	d.lapsed, d.sentAt = d.lapsed || time.Since(d.sentAt) > apicall.MinSilence, time.Now()
	if !d.deferred {
		d.deferred = true
		h := d.out.Header()
		h.Set("Content-Type", apicall.ContentDeferred)
		h.Set("Cache-Control", "no-store")
		h.Set("X-Accel-Buffering", "no") // nginx would hold the keepalives back
	}
	// If the client has left, the request's context ends.
	_, _ = io.WriteString(d.out, "\n")
	_ = http.NewResponseController(d.out).Flush()
}

// stop ends the keepalives, and reports whether this call did so.
func (d *deferringWriter) stop() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	first := !d.stopped
	d.stopped = true
	d.timer.Stop()
	return first
}

func (d *deferringWriter) Header() http.Header { return d.header }

func (d *deferringWriter) WriteHeader(status int) {
	switch {
	case status < http.StatusOK || !d.stop():
	case d.deferred:
		_ = json.NewEncoder(d.out).Encode(apicall.DeferredHead{Status: status, Header: d.header}) // the next write fails too
	default:
		maps.Copy(d.out.Header(), d.header)
		d.out.WriteHeader(status)
	}
}

func (d *deferringWriter) Write(p []byte) (int, error) {
	d.WriteHeader(http.StatusOK)
	return d.out.Write(p)
}

// Flush implements http.Flusher.
func (d *deferringWriter) Flush() {
	d.WriteHeader(http.StatusOK)
	_ = http.NewResponseController(d.out).Flush() // a writer that cannot flush sends later
}

// Unwrap lets http.ResponseController set deadlines.
func (d *deferringWriter) Unwrap() http.ResponseWriter { return d.out }
