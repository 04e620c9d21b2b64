package dockerapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// gate stands between one `paddock docker` and the master, and refuses the requests that a test selects.
type gate struct {
	flags []string // make `paddock docker` use the gate

	mu   sync.Mutex
	part string // of the method and the path of the requests to refuse
	code *fault.Code
	open []context.CancelFunc
}

func (w world) newGate(t *testing.T) *gate {
	t.Helper()
	g := &gate{}
	master := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: w.Getenv("PADDOCK_MASTER_LISTEN")})
	master.FlushInterval = -1
	master.ErrorHandler = func(out http.ResponseWriter, _ *http.Request, _ error) { out.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		if code := g.admit(r, cancel); code != nil {
			serve.WriteError(out, r, fault.New(code, "refused by the test"))
			return
		}
		master.ServeHTTP(out, r.WithContext(ctx))
	}))
	t.Cleanup(server.Close)
	g.flags = slices.Concat(small, []string{"--address", server.URL, "--api-key", w.APIKey})
	return g
}

func (g *gate) admit(r *http.Request, cancel context.CancelFunc) *fault.Code {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.code != nil && strings.Contains(r.Method+" "+r.URL.Path, g.part) {
		return g.code
	}
	g.open = append(g.open, cancel)
	return nil
}

// refuse makes the requests whose method and path contain part fail with code. A nil code lets all requests pass again.
func (g *gate) refuse(part string, code *fault.Code) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.part = part
	g.code = code
}

// cut begins an outage: it refuses all requests, and breaks those in progress.
func (g *gate) cut() {
	g.refuse("", fault.ServerStopping)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, cancel := range g.open {
		cancel()
	}
}
