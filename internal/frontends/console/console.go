// Package console serves the web console at /ui/ of the master: its files, its sessions, a terminal,
// a screen, and the master's and the Workspace API under /ui/api/.
//
// The console has no rights of its own. It turns a session back into the API key that logged in, and
// makes every call with that key.
package console

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/throttle"
	"github.com/paddock-dev/paddock/internal/store"
)

// Path is where the console is served.
const Path = "/ui/"

const (
	masterPrefix = "/ui/api/master"
	cloudPrefix  = "/ui/api/cloud"
)

// Deps are what a console needs.
type Deps struct {
	Config   config.Console // with CloudURL and PortURL resolved
	Auth     config.Auth
	Version  string
	Master   http.Handler // the master's API, which is called in this process
	CloudTLS *tls.Config  // nil: the system's CAs
	Store    *store.Store
	Log      *slog.Logger
	Metrics  prometheus.Registerer
}

// Timings are the intervals that have no setting.
type Timings struct {
	LinkLifetime  time.Duration
	Recheck       time.Duration // between checks of the session of a long request
	TerminalGrace time.Duration // how long a shell waits for its browser to reconnect
	Ping          time.Duration // between pings of a terminal's WebSocket
}

// Console is an http.Handler for the master's whole listener. Create one with New.
type Console struct {
	Deps
	Timings Timings

	tokens    *sealer
	terminals terminalSet
	handler   http.Handler

	running context.Context // ends streams and terminals at shutdown
	stop    context.CancelCauseFunc
	shells  sync.WaitGroup
}

// New returns a console. It does no I/O.
func New(d Deps) (*Console, error) {
	c := &Console{Deps: d, Timings: Timings{LinkLifetime: 5 * time.Minute, Recheck: 5 * time.Second, TerminalGrace: time.Minute, Ping: 20 * time.Second}}
	var err error
	if c.tokens, err = newSealer(d.Auth.CallbackToken); err == nil && d.Auth.AlternateCallbackToken != "" {
		c.tokens.alternate, err = newSealer(d.Auth.AlternateCallbackToken)
	}
	if err != nil {
		return nil, err
	}
	cloud, err := c.cloudProxy()
	if err != nil {
		return nil, err
	}
	c.running, c.stop = context.WithCancelCause(context.Background())

	mux := http.NewServeMux()
	mux.Handle(Path, newAssets(d.Config.AssetsDir))
	mux.HandleFunc("POST /ui/api/links", throttle.New(10, 300).Wrap(c.serveLink))
	mux.HandleFunc("GET /ui/api/sso", c.serveSSO)
	mux.HandleFunc("POST /ui/api/sso", c.serveSSOStart)
	mux.HandleFunc("POST /ui/api/session", throttle.New(10, 300).Wrap(c.serveLogin))
	mux.Handle("GET /ui/api/session", c.withSession(c.serveSession))
	mux.Handle("DELETE /ui/api/session", c.withSession(c.serveLogout))
	mux.Handle("GET /ui/api/terminal", c.withSession(c.serveTerminal))
	mux.Handle("GET /ui/api/screen", c.withSession(c.serveScreen))
	mux.Handle(masterPrefix+"/", c.withSession(c.forward(masterPrefix, d.Master)))
	mux.Handle(cloudPrefix+"/api/", c.withSession(c.forward(cloudPrefix, cloud)))
	c.handler = serve.NewMiddleware("console", d.Log, d.Metrics).Wrap(mux)
	return c, nil
}

// ServeHTTP serves the paths under /ui/, and passes all others to the master, which knows no cookie.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch path := r.URL.Path; {
	case strings.HasPrefix(path, Path):
		setCommonHeaders(w.Header())
		c.handler.ServeHTTP(w, r)
	case path == "/ui", path == "/" && strings.Contains(r.Header.Get("Accept"), "text/html"):
		http.Redirect(w, r, Path, http.StatusFound)
	default:
		c.Master.ServeHTTP(w, r)
	}
}

// Run waits until ctx ends, and then ends the console's streams and detaches from its shells, so that
// open tabs do not delay a restart.
func (c *Console) Run(ctx context.Context) error {
	<-ctx.Done()
	c.stop(client.ErrDetach)
	c.terminals.close()
	c.shells.Wait()
	return nil
}
