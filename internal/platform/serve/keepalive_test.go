package serve_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// pipeListener accepts in-memory connections, which work with synctest's clock.
type pipeListener struct {
	conns chan net.Conn
	ctx   context.Context
}

func (l pipeListener) Close() error   { return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// balanced returns a caller whose first connection reaches first, and whose later ones reach others.
func balanced(t *testing.T, repeat apicall.Repeat, first, others http.Handler) apicall.Caller {
	var listeners []pipeListener
	for _, h := range []http.Handler{first, others} {
		l, s := pipeListener{make(chan net.Conn), t.Context()}, &http.Server{Handler: h}
		go func() { _ = s.Serve(l) }()
		t.Cleanup(func() { _ = s.Close() })
		listeners = append(listeners, l)
	}
	var dials atomic.Int64
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		listeners[min(dials.Add(1)-1, 1)].conns <- far
		return near, nil
	}}
	return apicall.Caller{Base: "http://master", Header: "X-Key", Peer: "master", HTTP: &http.Client{Transport: transport}, RetryTime: 30 * time.Second, Repeat: repeat}
}

func replica(check func(context.Context) error, h http.Handler) http.Handler {
	rd := &serve.Readiness{Check: check}
	return serve.KeepAlive(rd, rd.Wrap(h))
}

// echoAfter responds with its name and the request's body after a delay, and counts the calls.
func echoAfter(delay time.Duration, name string, calls *atomic.Int64) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == apicall.PathReady {
			http.NotFound(w, r)
			return
		}
		calls.Add(1)
		body, _ := io.ReadAll(r.Body)
		if backoff.Sleep(r.Context(), delay) == nil {
			serve.WriteJSON(w, http.StatusOK, name+":"+string(body))
		}
	})
}

func TestCallersLeaveOnlySilentReplicas(t *testing.T) {
	const slow, forever = 5 * time.Minute, 1000 * time.Hour
	var calls atomic.Int64
	healthy, old := replica(nil, echoAfter(0, "other", &calls)), echoAfter(slow, "first", &calls)
	frozen := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})
	lostDatabase := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for name, c := range map[string]struct {
		repeat        apicall.Repeat
		first, others http.Handler
		want          string // "": the call fails
		calls         int64
		within        time.Duration
	}{
		"slow":                       {apicall.OnFailover, replica(nil, old), healthy, "first:x", 1, slow},
		"slow, without keepalives":   {apicall.OnFailover, old, old, "first:x", 1, slow},
		"slow and not repeatable":    {apicall.Never, old, healthy, "first:x", 1, slow},
		"silent, with no other":      {apicall.OnFailover, old, frozen, "first:x", 1, slow},
		"frozen":                     {apicall.OnFailover, frozen, healthy, "other:x", 1, 4 * time.Second},
		"without its database":       {apicall.OnFailover, replica(lostDatabase, echoAfter(forever, "", &calls)), healthy, "other:x", 2, 8 * time.Second},
		"the same, and not repeated": {apicall.Never, replica(lostDatabase, echoAfter(forever, "", &calls)), healthy, "", 1, 25 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls.Store(0)
			began, got := time.Now(), ""
			err := balanced(t, c.repeat, c.first, c.others).Send(t.Context(), http.MethodPut, "/", strings.NewReader("x"), "", &got)
			if got != c.want || errors.Is(err, fault.PeerUnavailable) != (c.want == "") || calls.Load() != c.calls || time.Since(began) > c.within {
				t.Errorf("%s: got %q, %v after %s and %d calls", name, got, err, time.Since(began), calls.Load())
			}
			<-time.After(time.Minute) // for the last readiness check
		})
	}
}

func TestDeferredResponsesAreComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := replica(nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if <-time.After(time.Minute); r.URL.Path == "/missing" {
				serve.WriteError(w, r, fault.New(fault.FileNotFound, "f"))
				return
			}
			w.Header().Set("X-Mode", "600")
			_, _ = io.WriteString(w, "\n\ncontent")
			if r.URL.Path == "/cut" {
				w.(http.Flusher).Flush()
				panic(http.ErrAbortHandler)
			}
		}))
		c := balanced(t, apicall.OnFailover, h, h)
		for path, want := range map[string]error{"/whole": nil, "/cut": io.ErrUnexpectedEOF} {
			resp, err := c.Open(t.Context(), path)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			if _ = resp.Body.Close(); string(body) != "\n\ncontent" || !errors.Is(err, want) || resp.Header.Get("X-Mode") != "600" {
				t.Errorf("%s: %q, %v, %v", path, body, err, resp.Header)
			}
		}
		err := c.Call(t.Context(), http.MethodGet, "/missing", nil, nil)
		if s, ok := errors.AsType[*apicall.StatusError](err); !ok || s.Status != http.StatusNotFound || !errors.Is(err, fault.FileNotFound) {
			t.Errorf("a deferred error: %v", err)
		}
	})
}

func TestOnlyASilentServersRequestMayBeAbandoned(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			h := replica(func(context.Context) error {
				if silent && time.Since(began) < 10*time.Second {
					return fault.StoreUnavailable
				}
				return nil
			}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				<-time.After(time.Minute)
				serve.WriteJSON(w, http.StatusOK, serve.MayBeAbandoned(r.Context()))
			}))
			c, got := balanced(t, apicall.Never, h, h), false
			c.Ordered = true
			if err := c.Call(t.Context(), http.MethodPut, "/", "x", &got); err != nil || got != silent {
				t.Errorf("silent: %v: got %v, %v", silent, got, err)
			}
		})
	}
}
