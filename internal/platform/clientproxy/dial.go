package clientproxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

const (
	// setupTimeout bounds the connection to the proxy, and then again its answer to a CONNECT.
	setupTimeout = 30 * time.Second
	maxAnswer    = 64 << 10 // bytes that are read of that answer
)

// dialer opens connections to a proxy, and tunnels through it.
type dialer struct {
	proxy *url.URL
	dial  func(ctx context.Context, network, address string) (net.Conn, error)
	trust *tls.Config // for an https:// proxy
}

// newDialer connects as base does. Of its TLS settings it takes only the trusted CAs, because the others are about the server.
func newDialer(base *http.Transport, proxy *url.URL) *dialer {
	d := &dialer{proxy: proxy, dial: base.DialContext, trust: &tls.Config{MinVersion: tls.VersionTLS12, ServerName: proxy.Hostname()}}
	if d.dial == nil {
		d.dial = new(net.Dialer).DialContext
	}
	if base.TLSClientConfig != nil {
		d.trust.RootCAs = base.TLSClientConfig.RootCAs
	}
	return d
}

func (d *dialer) dialProxy(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	conn, err := d.dial(ctx, "tcp", proxywire.HostPort(d.proxy))
	if err != nil {
		return nil, d.unreachable(err)
	}
	if d.proxy.Scheme == "http" {
		return conn, nil
	}
	secure := tls.Client(conn, d.trust)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake's error is the cause
		return nil, d.unreachable(err)
	}
	return secure, nil
}

// dialTunnel returns a connection to the server at target, which the proxy resolves.
func (d *dialer) dialTunnel(ctx context.Context, _, target string) (net.Conn, error) {
	conn, err := d.dialProxy(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	keepOpen := context.AfterFunc(ctx, func() { _ = conn.Close() }) // also ends a pending read
	if err := d.connect(conn, target); err != nil && ctx.Err() == nil {
		return nil, err // the deferred cancel closes conn
	}
	if ctx.Err() != nil || !keepOpen() {
		return nil, d.unreachable(errors.New("it did not answer a CONNECT request in time"))
	}
	return conn, nil
}

// connect asks the proxy for a tunnel. In HTTP and TLS the client speaks first, so nothing follows the proxy's answer yet.
func (d *dialer) connect(conn net.Conn, target string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: target}, Host: target, Header: http.Header{}}
	if d.proxy.User != nil {
		request.Header.Set("Proxy-Authorization", proxywire.Authorization(d.proxy.User))
	}
	if err := request.Write(conn); err != nil {
		return d.unreachable(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxAnswer)), request) //nolint:bodyclose // closing it would read from the tunnel
	if err != nil {
		// The error could quote the answer, and the answer could quote the password.
		return d.unreachable(errors.New("it gave no HTTP response to a CONNECT request"))
	}
	if resp.StatusCode/100 != 2 {
		return refusalError(d.proxy, proxywire.ReadRefusal(resp, d.proxy.User), target, true)
	}
	return nil
}

// unreachable describes a failure to talk to the proxy itself.
func (d *dialer) unreachable(cause error) error {
	remedy := "check the proxy's URL, which the CLI takes from " + Variable
	if _, ok := errors.AsType[*tls.CertificateVerificationError](cause); ok {
		remedy = "trust the CA of the proxy's certificate, in the CLI with --ca-file or PADDOCK_CA_FILE"
	}
	return &apicall.RouteError{Code: fault.PeerUnavailable, Err: fmt.Errorf("connect to the proxy at %s: %w", d.proxy.Host, cause), Remedy: remedy, Unsent: true}
}
