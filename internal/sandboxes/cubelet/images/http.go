package images

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// httpClients holds the clients for downloads. A download follows at most one redirect, to an object store,
// without the artifact's token and never to an unlisted private address.
type httpClients struct {
	cluster *http.Client // for the master and the template center
	secure  bool         // cluster must use TLS
	stores  *http.Client // for the targets of redirects
}

const dialTimeout = 10 * time.Second

func newHTTPClients(cluster *tls.Config, listed []string) *httpClients {
	guard := outbound.Guard{
		Allows: func(address string, _ netip.Addr) bool { return slices.Contains(listed, strings.ToLower(address)) },
		Reject: func(address string, _ netip.Addr) error {
			return fmt.Errorf("%s is a private address and not listed in cubelet.allowed_redirects", address)
		},
	}
	return &httpClients{cluster: newClient(newTransport(cluster)), secure: cluster != nil, stores: newClient(guard.Transport(newTransport(nil), dialTimeout))}
}

// StoreClient returns the client for presigned links of object stores.
func (s *Store) StoreClient() *http.Client { return s.clients.stores }

func newClient(transport http.RoundTripper) *http.Client {
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

func newTransport(config *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:                 nil, // other roles are reached directly
		DialContext:           (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSClientConfig:       config,
		TLSHandshakeTimeout:   dialTimeout,
		ResponseHeaderTimeout: 30 * time.Second,
		IdleConnTimeout:       time.Minute,
		MaxIdleConnsPerHost:   maxDownloads * maxConcurrentPackSpans,
		DisableCompression:    true, // offsets and sizes refer to the raw image
	}
}

func (w *httpClients) close() {
	w.cluster.CloseIdleConnections()
	w.stores.CloseIdleConnections()
}

// origin is an artifact's download endpoint, as given by the master.
type origin struct {
	clients    *httpClients
	id         string
	url        string
	token      string
	noRedirect atomic.Bool // set after a failed redirect, so that the origin serves the data itself
}

// get requests the artifact. span is the Range header, or empty for the whole file.
func (o *origin) get(ctx context.Context, span string) (*http.Response, error) {
	link := o.url
	if u, err := url.Parse(o.url); err == nil && o.noRedirect.Load() {
		q := u.Query()
		q.Set(roleapi.QueryRedirect, "false")
		u.RawQuery = q.Encode()
		link = u.String()
	}
	resp, err := o.clients.get(ctx, o.clients.cluster, link, o.token, rangeHeader(span))
	if err != nil || !isRedirect(resp.StatusCode) {
		return resp, err
	}
	to, err := resp.Location()
	_ = resp.Body.Close()
	if err == nil {
		resp, err = o.follow(ctx, to, span)
	}
	if err != nil && ctx.Err() == nil {
		o.noRedirect.Store(true)
		return nil, fault.New(fault.PeerUnavailable, "download of artifact %s: the store redirected to %s: %v", o.id, hostOf(to), stripURL(err))
	}
	return resp, err
}

// follow follows a redirect, without sending the artifact's token.
func (o *origin) follow(ctx context.Context, to *url.URL, span string) (*http.Response, error) {
	if to.Scheme != "http" && to.Scheme != "https" {
		return nil, errors.New("not an HTTP or HTTPS URL")
	}
	resp, err := o.clients.get(ctx, o.clientFor(to), to.String(), "", rangeHeader(span))
	if err != nil {
		return nil, err
	}
	switch resp.StatusCode {
	case http.StatusOK, http.StatusPartialContent, http.StatusRequestedRangeNotSatisfiable:
		return resp, nil
	}
	return nil, errors.Join(fmt.Errorf("the redirect target returned HTTP status %d", resp.StatusCode), resp.Body.Close())
}

// clientFor returns the client that may follow a redirect to this URL.
func (o *origin) clientFor(to *url.URL) *http.Client {
	if from, err := url.Parse(o.url); err == nil && proxywire.HostPort(from) == proxywire.HostPort(to) {
		return o.clients.cluster
	}
	return o.clients.stores
}

func (w *httpClients) get(ctx context.Context, client *http.Client, link, token string, header http.Header) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, link, nil)
	if err != nil {
		return nil, fault.New(fault.InvalidInput, "invalid download URL")
	}
	if w.secure && client == w.cluster && req.URL.Scheme != "https" {
		return nil, fault.New(fault.InvalidInput, "the download URL must begin with https:// when tls.enabled is true")
	}
	if req.Header = header; token != "" {
		req.Header.Set(roleapi.HeaderArtifactToken, token)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, fault.Wrap(fault.PeerUnavailable, stripURL(err), "download")
	}
	return resp, nil
}

func byteRange(off, size int64) string { return fmt.Sprintf("bytes=%d-%d", off, off+size-1) }

func rangeHeader(span string) http.Header {
	if span == "" {
		return http.Header{}
	}
	return http.Header{"Range": {span}}
}

func isRedirect(status int) bool {
	return status == http.StatusMovedPermanently || status == http.StatusFound || status == http.StatusSeeOther ||
		status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect
}

// hostOf returns only the host of u, which keeps its signature out of errors.
func hostOf(u *url.URL) string {
	if u == nil {
		return "nowhere"
	}
	return u.Host
}

// isJSON reports whether a response is a JSON message. Regardless of its status, such a response is never
// image data.
func isJSON(resp *http.Response) bool {
	kind, _, err := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	return err == nil && kind == "application/json"
}

// responseError converts an error response to an error, preserving its fault code.
func responseError(resp *http.Response, id string) error {
	var e client.Envelope
	if json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&e) == nil && e.Error != nil {
		return fmt.Errorf("download of artifact %s: %w", id, fault.Parse(fault.Detail(*e.Error), resp.StatusCode))
	}
	return fault.New(fault.PeerUnavailable, "download of artifact %s: unexpected HTTP status %d", id, resp.StatusCode)
}

// stripURL removes the URL, which may contain a token, from an HTTP client error.
func stripURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

const maxAttempts = 5 // consecutive attempts without progress

// retry calls try, with backoff, while it fails with a transient error. Any progress resets the attempt
// count.
func retry(ctx context.Context, try func() (received int64, err error)) error {
	b := backoff.New(100*time.Millisecond, time.Second)
	for n := 1; ; n++ {
		received, err := try()
		if err == nil {
			return nil
		}
		if received > 0 {
			n = 1
			b.Reset()
		}
		if n == maxAttempts || ctx.Err() != nil || !fault.Of(err).Class.Retry || errors.Is(err, fault.DiskFull) {
			return err
		}
		if b.Wait(ctx) != nil {
			return err
		}
	}
}

// withStallTimeout returns a context that is canceled if alive is not called for the duration of stall. The
// caller must call stop.
func withStallTimeout(ctx context.Context, stall time.Duration) (_ context.Context, alive, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stall, func() { cancel(fmt.Errorf("%w %s", errStalled, stall)) })
	return ctx, func() { timer.Reset(stall) }, func() {
		timer.Stop()
		cancel(nil)
	}
}

var errStalled = errors.New("no data received for")

// transferError returns the error for an interrupted transfer under ctx.
func transferError(ctx context.Context, err error, id string) error {
	var coded *fault.Code
	if stalled := context.Cause(ctx); errors.Is(stalled, errStalled) {
		err = stalled
	} else if errors.As(err, &coded) || errors.Is(err, errUnusableManifest) {
		return err
	}
	return fault.Wrap(fault.PeerUnavailable, stripURL(err), "download of artifact %s", id)
}

// progressReader calls alive after each read that returns data.
type progressReader struct {
	r     io.Reader
	alive func()
}

func (w *progressReader) Read(b []byte) (int, error) {
	n, err := w.r.Read(b)
	if n > 0 {
		w.alive()
	}
	return n, err
}
