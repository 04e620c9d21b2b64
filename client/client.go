// Package client is the Go client for the HTTP API of a Paddock master. It
// manages templates, sandboxes, snapshots and hosts, and runs commands and
// copies files in sandboxes. The paddock command uses this package.
//
//	c := client.New("http://127.0.0.1:8089", apiKey)
//	created, err := c.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "python"})
//
// A call that the server rejects, or that cannot reach the server, returns an
// [*Error]. The client retries the calls that are safe to repeat while a master
// restarts or fails over; see [WithRetryTime]. It has no overall timeout, so use
// the context to bound a call. To repeat a create yourself, set its RequestID.
//
// The request and response types mirror the JSON of the API. A host is called a
// node in some field names. Times are RFC 3339 strings in UTC. Wherever a call
// names an existing template, it accepts the template's ID or its alias.
// Likewise, it accepts a snapshot's ID or its name.
package client

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/clientproxy"
)

// Client calls one master. It is safe for concurrent use.
type Client struct {
	caller   apicall.Caller
	fileUser string

	direct   *http.Client // the connections that the client would use without a proxy
	proxyURL string
	insecure bool
}

// New returns a client for the master at address, which is a URL such as
// "http://127.0.0.1:8089". New does not contact the server, so the first call
// reports a wrong address or API key.
//
// By default the client ignores proxy environment variables; see [WithProxy].
// It never follows redirects, which would disclose the API key to another server.
func New(address, apiKey string, options ...Option) *Client {
	c := &Client{caller: apicall.Caller{
		Base: strings.TrimRight(address, "/"), Header: "X-API-KEY", Secret: apiKey, Peer: "master", RetryTime: defaultRetryTime,
	}}
	c.connect(apicall.NewHTTPClient(nil), "")
	return c.With(options...)
}

// With returns a copy of c with further options applied. The copy shares c's
// connections unless an option replaces the transport.
func (c *Client) With(options ...Option) *Client {
	d := *c
	for _, apply := range options {
		apply(&d)
	}
	return &d
}

// An Option configures a [Client].
type Option func(*Client)

// WithHTTPClient sends requests through a copy of hc that does not follow
// redirects. The Timeout of hc also limits streaming calls such as [Client.Exec].
// This option and [WithTLSConfig] replace each other.
func WithHTTPClient(hc *http.Client) Option {
	return func(c *Client) { c.connect(apicall.WithoutRedirects(*hc), c.proxyURL) }
}

// WithTLSConfig uses the default transport with config for an https address,
// for example to trust a private certificate authority.
func WithTLSConfig(config *tls.Config) Option {
	return func(c *Client) { c.connect(apicall.NewHTTPClient(config), c.proxyURL) }
}

// WithProxy sends all requests through the HTTP proxy at proxyURL, such as
// "http://user:password@proxy.example:3128". An https address and the streams of
// commands, ports and logs need the proxy to allow CONNECT. An empty proxyURL means
// no proxy, so WithProxy(os.Getenv("PADDOCK_CLIENT_PROXY")) behaves as the CLI does.
//
// It combines with [WithTLSConfig], whose authorities also verify an https proxy, and
// with a [WithHTTPClient] whose transport is an [*http.Transport]. With any other
// transport, or an invalid URL, each call fails with "invalid_input".
func WithProxy(proxyURL string) Option {
	return func(c *Client) { c.connect(c.direct, proxyURL) }
}

func (c *Client) connect(direct *http.Client, proxyURL string) {
	c.direct, c.proxyURL, c.caller.HTTP = direct, proxyURL, clientproxy.ForKey(direct, c.caller.Base, proxyURL, c.insecure)
}

// WithInsecureHTTP lets the client send its key to another machine without TLS. Otherwise each call to such an
// address fails with "invalid_input", unless the variable PADDOCK_INSECURE_HTTP is true.
func WithInsecureHTTP() Option {
	return func(c *Client) {
		c.insecure = true
		c.connect(c.direct, c.proxyURL)
	}
}

// WithRequestHook calls hook before each request is sent. The hook can add
// headers, such as X-Request-Id or the trace context of the request's context.
func WithRequestHook(hook func(*http.Request)) Option {
	return func(c *Client) { c.caller.Prepare = hook }
}

// WithWarningHandler calls handle with the warnings of each response that has
// any. Concurrent calls of the client call handle concurrently. A nil handler
// ignores warnings, which is the default.
func WithWarningHandler(handle func(warnings []string)) Option {
	return func(c *Client) { c.caller.Warn = handle }
}

// Envelope holds the fields that all JSON responses share.
type Envelope struct {
	RequestID string       `json:"requestID"`          // the request's ID, or one that the server generated
	Ret       Ret          `json:"ret"`                // the outcome as a number and a message
	Error     *ErrorDetail `json:"error,omitempty"`    // set if the call failed
	Warnings  []string     `json:"warnings,omitempty"` // parts of the request that had no effect
}

// Ret is the numeric outcome of a call. It agrees with the HTTP status.
type Ret struct {
	Code    int    `json:"ret_code"` // 200 on success
	Message string `json:"ret_msg"`  // "success", or the error's message
}

// Health returns nil if the master responds.
func (c *Client) Health(ctx context.Context) error {
	return c.call(ctx, http.MethodGet, "/notify/health", nil, nil)
}

// Metrics writes the metrics of the master's process to w, in Prometheus's text format.
func (c *Client) Metrics(ctx context.Context, w io.Writer) error {
	return c.download(ctx, "/metrics", "metrics: the response was interrupted", w)
}

// call sends in as JSON and decodes the response into out. Either may be nil.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	return callError(ctx, c.callerFor(method, path, in).Call(ctx, method, path, in, out))
}

// callFor is call for a response of type T.
func callFor[T any](ctx context.Context, c *Client, method, path string, in any) (T, error) {
	var out T
	err := c.call(ctx, method, path, in, &out)
	return out, err
}

// download copies the response body of a GET request to w. what names the
// content in an error.
func (c *Client) download(ctx context.Context, path, what string, w io.Writer) error {
	resp, err := c.callerFor(http.MethodGet, path, nil).Open(ctx, path)
	if err != nil {
		return callError(ctx, err)
	}
	defer resp.Body.Close()
	return copyBody(ctx, w, resp.Body, what)
}

// query builds a query string.
type query url.Values

// set adds a parameter unless its value is empty.
func (q query) set(name, value string) query {
	if value != "" {
		q[name] = []string{value}
	}
	return q
}

// limit adds the parameter "limit" unless n is zero.
func (q query) limit(n int) query {
	if n != 0 {
		q.set("limit", strconv.Itoa(n))
	}
	return q
}

// on returns path with the query appended.
func (q query) on(path string) string {
	if encoded := url.Values(q).Encode(); encoded != "" {
		return path + "?" + encoded
	}
	return path
}

// flag sets the parameter to "true" if on.
func (q query) flag(name string, on bool) query {
	if on {
		q.set(name, "true")
	}
	return q
}

// time sets the parameter unless t is zero.
func (q query) time(name string, t time.Time) query {
	if !t.IsZero() {
		q.set(name, t.UTC().Format(time.RFC3339Nano))
	}
	return q
}

// allPages joins the pages of a list, starting at cursor. An empty list is not nil.
func allPages[T any](cursor string, get func(cursor string) (page []T, next string, err error)) ([]T, error) {
	all := []T{}
	for {
		page, next, err := get(cursor)
		if err != nil {
			return nil, err
		}
		if all = append(all, page...); next == "" {
			return all, nil
		}
		cursor = next
	}
}
