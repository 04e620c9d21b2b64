// Package e2b serves E2B's REST API, and CubeSandbox's variant of it, by translating to the master's.
//
// It calls the master with the caller's own key, so the master alone decides what a caller may
// do. It stores nothing, and any number of processes can serve it.
package e2b

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// EnvdVersion is the version of the guest's protocol. Clients enable features by it.
const EnvdVersion = "0.6.4"

const (
	maxQueryBytes = 8 << 10
	// callTimeout bounds a request to a master that hangs. The master's own limits are shorter.
	callTimeout = time.Hour
)

// Deps are the dependencies of the API.
type Deps struct {
	Config  config.Config
	Log     *slog.Logger
	Metrics prometheus.Registerer
	TLS     *mtls.Keyring // nil: plain text
	// RetryTime is how long calls to the master are retried; see client.WithRetryTime.
	RetryTime time.Duration
}

type server struct {
	cfg     config.E2B
	log     *slog.Logger
	master  string
	http    *http.Client
	retry   client.Option
	samples sampleCache
	tokens  volumeTokens
	volumes volumeLocks
}

// call is one request, with a client of the master that carries its key.
type call struct {
	*server
	ctx context.Context
	w   http.ResponseWriter
	r   *http.Request
	key string
	api *client.Client
	// cube selects CubeSandbox's defaults and meanings where they differ from E2B's.
	cube bool
}

// cubeKey marks the context of a request below roleapi.CubeSandboxPrefix.
type cubeKey struct{}

// New returns the handler of the API.
func New(d Deps) (http.Handler, error) {
	tokens, err := newVolumeTokens(d.Config.Auth.HostToken, d.Config.Auth.AlternateHostToken)
	if err != nil {
		return nil, err
	}
	s := &server{cfg: d.Config.E2B, log: d.Log, master: d.Config.Master.Addr, http: apicall.NewHTTPClient(d.TLS.ClientTLS()), retry: client.WithRetryTime(d.RetryTime), tokens: tokens}
	inner := serve.NewMiddleware("e2b", d.Log, d.Metrics).Wrap(s.newMux())
	cube := http.StripPrefix(roleapi.CubeSandboxPrefix, inner)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.URL.RawQuery) > maxQueryBytes {
			writeError(w, r, fault.New(fault.InvalidInput, "the query is longer than %d bytes", maxQueryBytes))
			return
		}
		if strings.HasPrefix(r.URL.Path, roleapi.CubeSandboxPrefix+"/") {
			cube.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), cubeKey{}, true)))
			return
		}
		inner.ServeHTTP(w, r)
	}), nil
}

// handler prepares a call, and writes an error response if it fails.
func (s *server) handler(do func(*call) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		c := &call{server: s, ctx: ctx, w: w, r: r, cube: ctx.Value(cubeKey{}) != nil}
		c.useKey(auth.APIKeyOf(r.Header))
		if err := do(c); err != nil {
			writeError(w, r, c.preferAuthError(err))
		}
	}
}

// useKey confines even an operator's key to its own tenant. E2B's clients identify snapshots and
// volumes by name, and delete what they list.
func (c *call) useKey(key string) {
	c.key = key
	c.api = client.New(c.master, key, client.WithInsecureHTTP(), client.WithHTTPClient(c.http), c.retry, client.WithTenant(client.OwnTenant), client.WithRequestHook(func(r *http.Request) {
		r.Header.Set("X-Request-Id", logs.RequestID(c.ctx))
		// A connect or a resume may need no write, and must still fail for a read-only key.
		if c.r.Method != http.MethodGet && c.r.Method != http.MethodHead {
			r.Header.Set(roleapi.HeaderRequireWrite, "true")
		}
	}))
}

// preferAuthError returns the master's rejection of the key in place of an error that was found
// without asking the master, so that a bad key is always 401.
func (c *call) preferAuthError(err error) error {
	if _, fromMaster := errors.AsType[*client.Error](err); fromMaster {
		return err
	}
	if authErr := c.authenticate(); errors.Is(authErr, fault.Unauthenticated) {
		return authErr
	}
	return err
}

// authenticate has the master check the key.
func (c *call) authenticate() error {
	_, err := c.api.ListSandboxesPage(c.ctx, client.SandboxQuery{States: []string{client.SandboxAllocating}, Limit: 1})
	return err
}
