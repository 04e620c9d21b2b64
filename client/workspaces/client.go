// Package workspaces is the Go client for the Workspace API of Paddock's cloud
// role. It runs agents, follows their threads, downloads their Revisions, and
// manages the models, Git credentials and agents that runs use.
//
//	c := workspaces.New("http://127.0.0.1:8091", apiKey, "default")
//	run, err := c.CreateRun(ctx, workspaces.RunRequest{Repository: url, Agent: "opencode", Model: "m", Prompt: "Fix the footer"})
//
// A call that the server rejects, or that cannot reach the server, returns an
// [*Error]. Calls are retried while the server is unavailable (see
// [WithRetryTime]). All attempts of a write share one idempotency key, so it
// takes effect once. There is no overall timeout; use the context to bound a call.
//
// The types mirror the JSON of the API. Times are RFC 3339 strings in UTC.
package workspaces

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/clientproxy"
)

const (
	defaultRetryTime = 30 * time.Second
	firstRetryDelay  = 50 * time.Millisecond
	maxRetryDelay    = 2 * time.Second
)

// Client calls the Workspace API for one tenant. It is safe for concurrent use.
type Client struct {
	caller    apicall.Caller
	tenant    string
	retryTime time.Duration
	onRetry   func(error)
	reached   atomic.Bool // the server has answered at least once
	proxyURL  string
	insecure  bool
}

// New returns a client for the cloud role at address, which is a URL such as
// "http://127.0.0.1:8091". credential is an API key or a JWT, and tenant is a
// slug or an ID. New does not contact the server.
//
// By default the client ignores proxy environment variables; see [WithProxy].
// It never follows redirects, which would disclose the credential to another server.
func New(address, credential, tenant string, options ...Option) *Client {
	c := &Client{tenant: tenant, retryTime: defaultRetryTime, onRetry: func(error) {}, caller: apicall.Caller{
		Base: strings.TrimRight(address, "/"), Header: "Authorization", Secret: "Bearer " + credential,
		Peer: "Workspace API", HTTP: apicall.NewHTTPClient(nil),
	}}
	for _, apply := range options {
		apply(c)
	}
	c.caller.HTTP = clientproxy.ForKey(c.caller.HTTP, address, c.proxyURL, c.insecure)
	return c
}

// An Option configures a [Client].
type Option func(*Client)

// WithHTTPClient sends requests through a copy of hc that does not follow
// redirects. The Timeout of hc also limits uploads and downloads.
func WithHTTPClient(hc *http.Client) Option {
	return func(c *Client) { c.caller.HTTP = apicall.WithoutRedirects(*hc) }
}

// WithTLSConfig uses the default transport with config for an https address, for
// example the result of client.TrustCA. It and [WithHTTPClient] replace each other.
func WithTLSConfig(config *tls.Config) Option {
	return func(c *Client) { c.caller.HTTP = apicall.NewHTTPClient(config) }
}

// WithProxy sends all requests through the HTTP proxy at proxyURL, as client.WithProxy does.
func WithProxy(proxyURL string) Option { return func(c *Client) { c.proxyURL = proxyURL } }

// WithInsecureHTTP lets the client send its credential without TLS, as client.WithInsecureHTTP does.
func WithInsecureHTTP() Option { return func(c *Client) { c.insecure = true } }

// WithRetryTime sets how long a call is retried while the server is unavailable.
// The default is 30 seconds, and zero disables retries. If the client has never
// reached the server, a failure to connect is reported at once, because the
// address is probably wrong.
func WithRetryTime(d time.Duration) Option { return func(c *Client) { c.retryTime = d } }

// WithRetryHandler calls handle with each failure that the client is about to
// retry. Concurrent calls of the client call handle concurrently.
func WithRetryHandler(handle func(error)) Option { return func(c *Client) { c.onRetry = handle } }

// apiPath joins segments, each escaped, to a path relative to the tenant.
func apiPath(segments ...string) string {
	var b strings.Builder
	for _, s := range segments {
		s = url.PathEscape(s)
		if s == "." || s == ".." { // a server would resolve these
			s = strings.Repeat("%2E", len(s))
		}
		b.WriteString("/" + s)
	}
	return b.String()
}

// tenantsPath is the only path of a call that is not relative to the tenant.
const tenantsPath = "/api/v1/tenants"

// do sends one request and returns a successful response, whose body the caller
// must close. path is relative to the tenant. prepare may be nil.
func (c *Client) do(ctx context.Context, method, path string, body io.Reader, prepare func(*http.Request)) (*http.Response, error) {
	caller := c.caller
	caller.Prepare = prepare
	if path != tenantsPath {
		path = tenantsPath + apiPath(c.tenant) + path
	}
	resp, err := caller.Do(ctx, method, path, body, "")
	if _, answered := errors.AsType[*apicall.StatusError](err); answered || err == nil {
		c.reached.Store(true)
	}
	return resp, err
}

// call sends in as JSON and decodes the response into out. Either may be nil.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	key := rand.Text()
	return c.retry(ctx, func() error {
		resp, err := c.do(ctx, method, path, bytes.NewReader(body), func(r *http.Request) {
			if method != http.MethodGet {
				r.Header.Set("Idempotency-Key", key)
				r.Header.Set("Content-Type", "application/json")
			}
		})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			return c.readError(err)
		}
		if out != nil {
			if err := json.Unmarshal(text, out); err != nil {
				return permanentError{c.readError(err)}
			}
		}
		return nil
	})
}

// callFor is call for a response of type T.
func callFor[T any](ctx context.Context, c *Client, method, path string, in any) (T, error) {
	var out T
	err := c.call(ctx, method, path, in, &out)
	return out, err
}

// retry calls attempt until it succeeds, fails permanently, or the retry time is over.
func (c *Client) retry(ctx context.Context, attempt func() error) error {
	delays := backoff.New(firstRetryDelay, maxRetryDelay)
	var deadline time.Time
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(c.retryTime)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !c.transient(err) || !time.Now().Before(deadline) {
			return publicError(err)
		}
		c.onRetry(publicError(err))
		if err := delays.Wait(ctx); err != nil {
			return err
		}
	}
}

// permanentError marks a failure that must not be retried, whatever its code.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// transient reports whether err looks like a restart or an overload of the server.
func (c *Client) transient(err error) bool {
	if _, ok := errors.AsType[permanentError](err); ok {
		return false
	}
	if s, ok := errors.AsType[*apicall.StatusError](err); ok {
		return s.Status >= http.StatusBadGateway && s.Status <= http.StatusGatewayTimeout && !errors.Is(err, fault.DiskFull)
	}
	if !errors.Is(err, fault.PeerUnavailable) {
		return false
	}
	// A connection that broke may have carried the request, so only a retry tells its outcome.
	op, _ := errors.AsType[*net.OpError](err)
	return c.reached.Load() || errors.Is(err, io.EOF) || op != nil && op.Op != "dial"
}

func (c *Client) readError(err error) error {
	return fault.Wrap(fault.PeerUnavailable, err, "read the response from the %s at %s", c.caller.Peer, c.caller.Base)
}

// items iterates over all pages of the list at path. An error ends the iteration.
func items[T any](ctx context.Context, c *Client, path string) iter.Seq2[T, error] {
	type page struct {
		Items      []T    `json:"items"`
		NextCursor string `json:"nextCursor"`
	}
	return func(yield func(T, error) bool) {
		query := url.Values{"limit": {"100"}}
		for {
			p, err := callFor[page](ctx, c, http.MethodGet, path+"?"+query.Encode(), nil)
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			for _, item := range p.Items {
				if !yield(item, nil) {
					return
				}
			}
			if p.NextCursor == "" {
				return
			}
			query.Set("after", p.NextCursor)
		}
	}
}

// listAll returns all items of the list at path. The slice is never nil.
func listAll[T any](ctx context.Context, c *Client, path string) ([]T, error) {
	all := []T{}
	for item, err := range items[T](ctx, c, path) {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}
