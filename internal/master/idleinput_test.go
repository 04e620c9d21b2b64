package master_test

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// deadlineSpy notes whether the connection has a read deadline.
type deadlineSpy struct {
	http.ResponseWriter
	set *atomic.Bool
}

func (d deadlineSpy) Unwrap() http.ResponseWriter { return d.ResponseWriter }

func (d deadlineSpy) SetReadDeadline(at time.Time) error {
	d.set.Store(!at.IsZero())
	return http.NewResponseController(d.ResponseWriter).SetReadDeadline(at)
}

// A shell must outlast a minute without a key press, and a download a minute without a request.
func TestOnlyAnAcceptedStreamMayBeIdle(t *testing.T) {
	t.Parallel()
	r, _, id := one(t, sqlite(t))
	spied := func(key string) (*client.Client, *atomic.Bool) {
		front, deadline := newFace(t), new(atomic.Bool)
		front.show(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { r.m.Handler().ServeHTTP(deadlineSpy{w, deadline}, q) }))
		return client.New(front.URL, key, client.WithRequestHook(func(q *http.Request) {
			if q.Method == http.MethodGet {
				q.Method = http.MethodPatch // gets 405, after which the client uses POST
			}
		})), deadline
	}
	mayIdle := func(name string, to io.Writer, from io.Reader, deadline *atomic.Bool) {
		for range 2 { // the first byte may come with the request
			_, err := io.WriteString(to, "x")
			must(t, err)
			_, err = io.ReadFull(from, make([]byte, 1))
			must(t, err)
		}
		if deadline.Load() {
			t.Errorf("%s: its next input has a deadline", name)
		}
	}

	api, deadline := spied(apiKey)
	f, err := api.DialPort(t.Context(), id, 8080)
	must(t, err)
	mayIdle("forward", f, f, deadline)
	must(t, f.Close())

	api, deadline = spied(apiKey)
	in, give := io.Pipe()
	hear, out := io.Pipe()
	cat := client.ExecRequest{SandboxID: id, Command: []string{"cat"}}
	go func() {
		_, err := api.ExecWithStreams(t.Context(), cat, client.ExecStreams{Stdin: in, Stdout: out, Stderr: io.Discard})
		_, _ = in.CloseWithError(err), out.CloseWithError(err) // they never fail
	}()
	mayIdle("exec", give, hear, deadline)
	must(t, give.Close())
	_, err = io.ReadAll(hear)
	must(t, err)

	for key, code := range map[string]*fault.Code{"e2b_wrong": fault.Unauthenticated, apiKey: fault.PortNotOpen} {
		stranger, limited := spied(key)
		_, err = stranger.DialPort(t.Context(), id, 7)
		if refused(t, err, code); !limited.Load() {
			t.Errorf("after %s the caller can keep its connection for ever", code)
		}
	}
}
