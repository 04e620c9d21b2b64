// Package guestclient is the cubelet's client for the guest inside a sandbox: health checks,
// settings, processes, files and ports. It treats every response as untrusted.
package guestclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	// GuestPort is the TCP port of the guest in every sandbox.
	GuestPort   = 49983
	headerCode  = "X-Paddock-Code" // fault code of an error response
	headerToken = "X-Access-Token"
	dialTimeout = 2 * time.Second
	idleTimeout = 30 * time.Second // of a connection; shorter than the grace period of the guest's commands

	// A template may contain a user's own guest, so all responses are bounded.
	maxMessageBytes = 4 << 20 // bytes per message; the next gRPC hop accepts no more
	maxTextBytes    = 1 << 10 // bytes of human-readable text
	// MaxHeaderBytes bounds the header of any HTTP response from a sandbox.
	MaxHeaderBytes = 64 << 10

	minPollInterval, maxPollInterval   = time.Millisecond, 20 * time.Millisecond
	minHealthTimeout, maxHealthTimeout = 100 * time.Millisecond, 2 * time.Second
)

// Client talks to the guest of one sandbox.
type Client struct {
	base  string
	token tokenAuth
	http  *http.Client
	rpc   envdpb.ProcessClient

	spare     spareCommand
	startExit atomic.Pointer[hostpb.StartExit] // cached once the guest has reported it
}

// New returns a client for the guest of the sandbox at ip.
func New(ip, token string) *Client {
	return NewWithURL("http://"+net.JoinHostPort(ip, strconv.Itoa(GuestPort)), token)
}

// NewWithURL returns a client for the guest at a base URL.
func NewWithURL(base, token string) *Client {
	client := &http.Client{
		Transport: &http.Transport{
			DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
			MaxIdleConnsPerHost: 4,
			IdleConnTimeout:     idleTimeout,
			DisableCompression:  true,

			MaxResponseHeaderBytes: MaxHeaderBytes,
		},
		// A guest must not be able to redirect the host to other servers.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return (&Client{base: base, http: client}).WithToken(token)
}

// WithToken returns a client that shares the connections of g and sends token.
func (g *Client) WithToken(token string) *Client {
	auth := tokenAuth{new(atomic.Pointer[string])}
	auth.current.Store(&token)
	return &Client{
		base: g.base, token: auth, http: g.http,
		rpc: envdpb.NewProcessClient(g.http, g.base, connect.WithReadMaxBytes(maxMessageBytes), connect.WithInterceptors(auth)),
	}
}

// Rotate gives the guest a new access token, which g sends from then on.
func (g *Client) Rotate(ctx context.Context, token string) error {
	err := g.Init(ctx, Settings{AccessToken: token})
	if err == nil {
		g.token.current.Store(&token)
	}
	return err
}

// tokenAuth is an interceptor that adds the access token, if there is one, to every call.
type tokenAuth struct{ current *atomic.Pointer[string] }

func (t tokenAuth) setHeader(h http.Header) {
	if token := *t.current.Load(); token != "" {
		h.Set(headerToken, token)
	}
}

func (t tokenAuth) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		t.setHeader(r.Header())
		return next(ctx, r)
	}
}

func (t tokenAuth) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, s connect.Spec) connect.StreamingClientConn {
		c := next(ctx, s)
		t.setHeader(c.RequestHeader())
		return c
	}
}

func (t tokenAuth) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// Close closes idle connections. The client stays usable.
func (g *Client) Close() {
	g.spare.close()
	g.http.CloseIdleConnections()
}

// WaitReady polls the guest until it responds. It polls often because a boot takes a fraction of a
// second and every delay adds to it. The timeout of each attempt starts short and backs off, since
// the kernel retransmits a lost packet only much later.
func (g *Client) WaitReady(ctx context.Context) error {
	start, interval, timeouts := time.Now(), minPollInterval, backoff.New(minHealthTimeout, maxHealthTimeout)
	for {
		err := g.Health(ctx, timeouts.Next())
		if err == nil {
			return nil
		}
		if backoff.Sleep(ctx, interval) != nil {
			return fmt.Errorf("%w: last health check: %w", context.Cause(ctx), err)
		}
		// The interval adds at most 5% to the time waited.
		interval = min(maxPollInterval, max(minPollInterval, time.Since(start)/20))
	}
}

// Health makes one health check.
func (g *Client) Health(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, g.base+"/health", nil)
	if err != nil {
		return err
	}
	response, err := g.http.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		return fmt.Errorf("GET /health: status %d", response.StatusCode)
	}
	return nil
}

// Settings is the body of the guest's /init request.
type Settings struct {
	EnvVars        map[string]string `json:"envVars"`
	AccessToken    string            `json:"accessToken,omitempty"`
	DefaultUser    string            `json:"defaultUser,omitempty"`
	PreferredUser  string            `json:"preferredUser,omitempty"`
	DefaultWorkdir string            `json:"defaultWorkdir,omitempty"`
	SandboxID      string            `json:"sandboxID,omitempty"`
	TemplateID     string            `json:"templateID,omitempty"`
	OpenDirs       bool              `json:"openDirs,omitempty"` // see package opendirs

	// These fields reconfigure a guest that was started warm or restored from memory.
	NewGeneration string `json:"newLife,omitempty"`
	Resumed       bool   `json:"resumed,omitempty"` // neither a clone nor a rollback
	Hostname      string `json:"hostname,omitempty"`
	Resolver      string `json:"resolvConf,omitempty"`

	// Interim is a warm guest's hostname until it is claimed; setting it pages in the code that the
	// claim runs. It is not Hostname with a flag, because an older guest would ignore the flag and
	// reject the second name.
	Interim string `json:"interimHostname,omitempty"`
}

// Init sends the guest its settings.
func (g *Client) Init(ctx context.Context, s Settings) error {
	body, err := json.Marshal(s)
	if err != nil {
		return err
	}
	response, err := g.do(ctx, http.MethodPost, "/init", bytes.NewReader(body), "application/json")
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// do sends a request and converts an error response to a fault.
func (g *Client) do(ctx context.Context, method, path string, body io.Reader, contentType string) (*http.Response, error) {
	header := http.Header{}
	if contentType != "" {
		header.Set("Content-Type", contentType)
	}
	return g.doWith(ctx, method, path, body, header)
}

// doWith is do with arbitrary headers.
func (g *Client) doWith(ctx context.Context, method, path string, body io.Reader, header http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, g.base+path, body)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "request to the guest")
	}
	r.Header = header
	g.token.setHeader(r.Header)
	response, err := g.http.Do(r)
	if err != nil {
		return nil, fault.Wrap(fault.GuestUnreachable, err, "guest")
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response, nil
	}
	defer response.Body.Close()
	return nil, responseFault(response)
}

// responseFault reads the error in a guest's response.
func responseFault(response *http.Response) error {
	var e struct {
		Message string `json:"message"`
	}
	if err := json.NewDecoder(io.LimitReader(response.Body, 1<<16)).Decode(&e); err != nil {
		e.Message = response.Status
	}
	return guestFault(response.Header.Get(headerCode), response.StatusCode, e.Message)
}

// Sanitize truncates untrusted text from a guest and makes it valid UTF-8.
func Sanitize(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxTextBytes)], "?")
}

// guestFault returns the fault with the guest's code, or one that matches the HTTP status.
func guestFault(code string, status int, message string) error {
	message = Sanitize(message)
	switch {
	case code != "":
		return fault.FromName(Sanitize(code), status, message)
	case status == http.StatusUnauthorized || status == http.StatusBadRequest:
		return fault.New(fault.InvalidInput, "%s", message)
	}
	return fault.New(fault.RuntimeFailed, "%s", message)
}

// RPCFault converts an error of the guest's RPC API to a fault.
func RPCFault(err error) error {
	if err == nil {
		return nil
	}
	var e *connect.Error
	if !errors.As(err, &e) {
		return fault.Wrap(fault.GuestUnreachable, err, "guest")
	}
	err = connect.NewError(e.Code(), errors.New(Sanitize(e.Message())))
	if code := e.Meta().Get(headerCode); code != "" {
		return guestFault(code, 0, e.Message())
	}
	switch e.Code() {
	case connect.CodeUnauthenticated, connect.CodeInvalidArgument, connect.CodePermissionDenied:
		return fault.New(fault.InvalidInput, "%s", Sanitize(e.Message()))
	case connect.CodeCanceled:
		return fault.Wrap(fault.Cancelled, err, "guest")
	case connect.CodeDeadlineExceeded:
		return fault.Wrap(fault.DeadlineExceeded, err, "guest")
	case connect.CodeUnavailable, connect.CodeUnknown:
		return fault.Wrap(fault.GuestUnreachable, err, "guest")
	}
	return fault.Wrap(fault.RuntimeFailed, err, "guest")
}
