// Package apicall sends requests to Paddock's HTTP APIs and converts error
// responses to faults. The public client and the role-to-role clients share it,
// so it may import only the standard library and the packages fault and backoff.
package apicall

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// HeaderTenant names the tenant that an operator key acts for.
const HeaderTenant = "X-Paddock-Tenant"

const untrustedRemedy = "trust the cluster's CA with --ca-file or PADDOCK_CA_FILE, and use an address that its certificate names (see tls.names)"

// Caller sends authenticated requests to one server.
type Caller struct {
	Base           string // URL without a trailing slash
	Header, Secret string // the credential
	Tenant         string // if not empty, sent in HeaderTenant
	Peer           string // the server's role, for error messages
	HTTP           *http.Client
	Prepare        func(*http.Request) // if not nil, called before each request
	Warn           func([]string)      // if not nil, receives the warnings of each response

	// RetryTime is how long Call, Send and Open retry after their first failure, as far as Repeat allows.
	RetryTime time.Duration
	Repeat    Repeat
	// Wait is how long the server may hold the request. Once it was sent, retries go on for at least that long.
	Wait time.Duration
	// Ordered is for a write that must not take effect after a later one. Its body is sent only when the
	// server asks for it, so a frozen server cannot find an abandoned attempt when it continues.
	Ordered bool
}

// NewHTTPClient returns an HTTP client that ignores proxy settings and does not
// follow redirects. config may be nil.
func NewHTTPClient(config *tls.Config) *http.Client {
	return WithoutRedirects(http.Client{Transport: &http.Transport{
		DialContext:           (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
		TLSClientConfig:       config,
		TLSHandshakeTimeout:   30 * time.Second,
		MaxIdleConnsPerHost:   16,
		IdleConnTimeout:       time.Minute,
		ExpectContinueTimeout: time.Minute,
	}})
}

// Trust returns a configuration that trusts the system's authorities and those in the PEM text ca.
// It returns nil if ca has no certificate.
func Trust(ca []byte) *tls.Config {
	if len(ca) == 0 {
		return nil
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(ca) {
		return nil
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
}

// WithoutRedirects returns a copy of c that does not follow redirects. No API
// call redirects, and following one would disclose the credential to its target.
func WithoutRedirects(c http.Client) *http.Client {
	c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &c
}

// StatusError is a fault together with the HTTP status of the response that caused it.
type StatusError struct {
	Status int
	// Repeated is set if an earlier attempt of the call may have had its effect.
	Repeated bool

	err        error
	foreign    bool // the response had no Paddock error, so a load balancer may have sent it
	retryAfter time.Duration
}

func (e *StatusError) Error() string { return e.err.Error() }
func (e *StatusError) Unwrap() error { return e.err }

// RouteError is how a transport reports a failure on the way to the server that has a code or a remedy of its own,
// such as a proxy's refusal.
type RouteError struct {
	Code   *fault.Code
	Err    error
	Remedy string
	Unsent bool // no connection to the server came about, as when a dial fails
	Status int  // set if a proxy answered that the server failed, perhaps after it got the request
}

func (e *RouteError) Error() string { return e.Err.Error() }
func (e *RouteError) Unwrap() error { return e.Err }

// Do sends one request and returns a successful response, whose body the caller
// must close. An error response becomes its fault, wrapped in a StatusError. An
// unreachable server is fault.PeerUnavailable.
func (c Caller) Do(ctx context.Context, method, path string, body io.Reader, contentType string) (*http.Response, error) {
	return c.do(ctx, method, path, body, contentType, &progress{})
}

// do also leaves a failing replica. Behind a TCP load balancer, every idle connection may lead to it.
func (c Caller) do(ctx context.Context, method, path string, body io.Reader, contentType string, p *progress) (*http.Response, error) {
	resp, err := c.roundTrip(ctx, method, path, body, contentType, p)
	if err != nil && fault.Of(err).Class == fault.ClassUnavailable && !errors.Is(err, fault.NoCapacity) {
		c.HTTP.CloseIdleConnections()
	}
	return resp, err
}

func (c Caller) roundTrip(ctx context.Context, method, path string, body io.Reader, contentType string, p *progress) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.Base+path, body)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "address of the %s", c.Peer)
	}
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	req.Header.Set(c.Header, c.Secret)
	if c.Tenant != "" {
		req.Header.Set(HeaderTenant, c.Tenant)
	}
	if c.Prepare != nil {
		c.Prepare(req)
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if u, ok := errors.AsType[*url.Error](err); ok {
			err = u.Err // the URL may contain sensitive values
		}
		if route, ok := errors.AsType[*RouteError](err); ok {
			err = &fault.Error{Code: route.Code, Message: c.Peer + " at " + c.Base, Cause: route, Remedy: route.Remedy}
			if route.Status != 0 {
				err = &StatusError{Status: route.Status, err: err, foreign: true}
			}
			return nil, err
		}
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			return nil, &fault.Error{Code: fault.PeerUnavailable, Message: c.Peer + " at " + c.Base, Cause: err, Remedy: untrustedRemedy}
		}
		return nil, fault.Wrap(fault.PeerUnavailable, err, "%s at %s", c.Peer, c.Base)
	}
	if resp.Header.Get("Content-Type") == ContentDeferred {
		if err := c.awaitDeferred(resp, p); err != nil {
			_ = resp.Body.Close() // err has the cause
			return nil, cmp.Or(ctx.Err(), err)
		}
	}
	if resp.StatusCode < http.StatusMultipleChoices {
		return resp, nil
	}
	defer resp.Body.Close()
	var failure struct {
		Error *fault.Detail `json:"error"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&failure); err != nil || failure.Error == nil {
		if resp.StatusCode == http.StatusBadRequest && resp.ProtoMinor == 0 && resp.TLS == nil { // how net/http refuses plain text
			err = &fault.Error{Code: fault.PeerUnavailable, Message: c.Peer + " at " + c.Base + " rejected plain HTTP", Remedy: "use https:// in its address"}
			return nil, &StatusError{Status: resp.StatusCode, err: err, foreign: true}
		}
		err = fault.New(fault.PeerUnavailable, "%s at %s returned HTTP %d without a Paddock error body; check that the address belongs to a %s", c.Peer, c.Base, resp.StatusCode, c.Peer)
		return nil, &StatusError{Status: resp.StatusCode, err: err, foreign: true}
	}
	seconds, _ := strconv.ParseUint(resp.Header.Get("Retry-After"), 10, 16) // 0 if there is none
	return nil, &StatusError{Status: resp.StatusCode, err: fault.Parse(*failure.Error, resp.StatusCode), retryAfter: time.Duration(seconds) * time.Second}
}

// Call sends in as JSON and decodes the response into out. Either may be nil.
func (c Caller) Call(ctx context.Context, method, path string, in, out any) error {
	if in == nil {
		return c.Send(ctx, method, path, nil, "", out)
	}
	b, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return c.Send(ctx, method, path, bytes.NewReader(b), "application/json", out)
}

// Put sends size bytes from body and decodes the JSON response into out. It reads body only after
// the server has asked for it, so a rejection arrives intact instead of breaking the transfer.
func (c Caller) Put(ctx context.Context, path string, body io.Reader, size int64, out any) error {
	prepare := c.Prepare
	c.RetryTime = 0 // body can be read only once
	c.Prepare = func(r *http.Request) {
		if size != 0 {
			r.Body, r.ContentLength = io.NopCloser(io.LimitReader(body, size)), size
			r.Header.Set("Expect", "100-continue")
		}
		if prepare != nil {
			prepare(r)
		}
	}
	return c.Send(ctx, http.MethodPut, path, nil, "application/octet-stream", out)
}

// Send sends body and decodes the JSON response into out, which may be nil.
func (c Caller) Send(ctx context.Context, method, path string, body io.Reader, contentType string, out any) error {
	return c.retry(ctx, method, path, body, contentType, func(resp *http.Response) error { return c.decode(resp, out) })
}

func (c Caller) decode(resp *http.Response, out any) (err error) {
	defer resp.Body.Close()
	switch {
	case c.Warn != nil:
		var raw json.RawMessage
		err = json.NewDecoder(resp.Body).Decode(&raw)
		var envelope struct {
			Warnings []string `json:"warnings"`
		}
		if json.Unmarshal(raw, &envelope) == nil && len(envelope.Warnings) > 0 {
			c.Warn(envelope.Warnings)
		}
		if err == nil && out != nil {
			err = json.Unmarshal(raw, out)
		}
	case out != nil:
		err = json.NewDecoder(resp.Body).Decode(out)
	}
	if err != nil && out != nil {
		return c.readError(err)
	}
	return nil
}

func (c Caller) readError(err error) error {
	return fault.Wrap(fault.PeerUnavailable, err, "read the response from the %s at %s", c.Peer, c.Base)
}
