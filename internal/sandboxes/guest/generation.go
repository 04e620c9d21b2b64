package guest

import (
	"context"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
)

// abortWriteTimeout is the time that an aborted stream has to send its error.
const abortWriteTimeout = time.Second

// errNewGeneration aborts the calls of the previous generation.
var errNewGeneration = apiErrorf(connect.CodeAborted, fault.StateConflict, "the sandbox was restored or cloned: this call belongs to the previous generation")

// generation spans the time from one restore of the sandbox's memory to the next. Processes survive a
// restore, but calls in flight must not: their clients belong to an earlier run or to another sandbox.
type generation struct {
	mu     sync.Mutex
	ctx    context.Context // canceled when the generation ends
	cancel context.CancelCauseFunc
}

func newGeneration() *generation {
	g := &generation{}
	g.ctx, g.cancel = context.WithCancelCause(context.Background())
	return g
}

func (g *generation) current() context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.ctx
}

// advance cancels the current generation and starts a new one.
func (g *generation) advance() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cancel(errNewGeneration)
	g.ctx, g.cancel = context.WithCancelCause(context.Background())
}

// unscopedRoutes are not aborted with their generation. They start a generation, reveal nothing, or hijack
// the connection and close it themselves.
var unscopedRoutes = map[string]bool{"/init": true, "/health": true, "/loopback": true, "/node": true, commandlink.Path: true}

// middleware aborts each call when its generation ends, even if it is blocked on the client.
func (g *generation) middleware(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if unscopedRoutes[r.URL.Path] {
			next.ServeHTTP(w, r)
			return
		}
		ctx, cancel := context.WithCancelCause(r.Context())
		defer cancel(nil)
		conn, aborted := http.NewResponseController(w), make(chan struct{})
		stop := context.AfterFunc(g.current(), func() {
			defer close(aborted)
			cancel(errNewGeneration)
			_ = conn.SetReadDeadline(time.Unix(1, 0)) // if deadlines are unsupported, the context still ends the call
			_ = conn.SetWriteDeadline(time.Now().Add(abortWriteTimeout))
		})
		defer func() {
			if stop() {
				return
			}
			<-aborted // the callback must not use the connection after the handler returns
			// The interrupted read would cancel later requests on this connection, so flush the error and
			// close it.
			_ = conn.Flush()
			panic(http.ErrAbortHandler)
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}
