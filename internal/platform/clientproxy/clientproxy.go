// Package clientproxy connects a client to Paddock's APIs through an HTTP proxy that its user has chosen.
// The roles never use it: they connect to each other directly, and use package outbound for everything else.
package clientproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/plainhttp"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// Variable names the proxy of the CLI and of the Python SDK.
const Variable = "PADDOCK_CLIENT_PROXY"

// Parse parses the URL of a proxy. Its error does not quote the URL, which may hold a password.
func Parse(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		return nil, errors.New("must begin with http:// or https://, such as http://proxy.example:3128")
	}
	return proxywire.ParseProxy(text)
}

// Through returns a copy of direct that sends every request through the proxy at proxyURL, or direct itself if proxyURL is empty.
// If the proxy cannot be used, each request of the result fails with the reason, so that none bypasses the proxy.
func Through(direct *http.Client, proxyURL string) *http.Client {
	if proxyURL == "" {
		return direct
	}
	through := *direct
	proxy, err := Parse(proxyURL)
	if through.Transport == nil {
		through.Transport = http.DefaultTransport
	}
	base, ok := through.Transport.(*http.Transport)
	switch {
	case err != nil:
		through.Transport = unusable{fmt.Errorf("the URL of the proxy %w", err)}
	case !ok:
		through.Transport = unusable{errors.New("a proxy needs an HTTP client whose transport is an *http.Transport")}
	default:
		through.Transport = newTransport(base, proxy)
	}
	return &through
}

// ForKey is Through for a client that sends a key to address. Unless insecure is set, each request of the result
// fails if the key would leave this machine without TLS.
func ForKey(direct *http.Client, address, proxyURL string, insecure bool) *http.Client {
	through := Through(direct, proxyURL)
	if _, broken := through.Transport.(unusable); broken || insecure || !plainhttp.Exposes(address, proxyURL) {
		return through
	}
	return &http.Client{Transport: unusable{errors.New("others on the network could read the key, because the address does not use TLS; " +
		"use https://, or on a network that you trust set " + plainhttp.Variable + "=true")}}
}

// unusable is the transport of a client that must not connect.
type unusable struct{ reason error }

func (u unusable) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_ = r.Body.Close() // the reason matters more
	}
	return nil, &apicall.RouteError{Code: fault.InvalidInput, Err: u.reason}
}

// transport lets the proxy forward plain HTTP requests, which proxies allow to most ports. TLS needs a tunnel, and so do
// WebSockets, because many proxies drop the Upgrade header of a request that they forward.
type transport struct {
	proxy             *url.URL
	forward, tunneled *http.Transport
}

func newTransport(base *http.Transport, proxy *url.URL) *transport {
	d := newDialer(base, proxy)
	t := &transport{proxy: proxy, forward: base.Clone(), tunneled: base.Clone()}
	// The dialer has done the TLS of an https:// proxy, so the transport treats every proxy as a plain one.
	t.forward.Proxy = http.ProxyURL(&url.URL{Scheme: "http", User: proxy.User, Host: proxywire.HostPort(proxy)})
	t.forward.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return d.dialProxy(ctx) }
	t.tunneled.Proxy, t.tunneled.DialContext, t.tunneled.DialTLSContext = nil, d.dialTunnel, nil
	return t
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	target := proxywire.HostPort(r.URL)
	if r.URL.Scheme != "http" || r.Header.Get("Upgrade") != "" {
		resp, err := t.tunneled.RoundTrip(r)
		if err != nil {
			return nil, t.blame(err, "check that the proxy allows CONNECT to "+target+"; one that inspects TLS may refuse a tunnel by closing it")
		}
		if proxywire.FromProxy(resp.StatusCode, resp.Header) { // a proxy that inspects TLS refuses inside the tunnel
			return nil, t.refusal(resp, target)
		}
		return resp, nil
	}
	// A proxy does not know that X-API-KEY is a credential, and could give a cached response to another caller.
	r = r.Clone(r.Context())
	r.Header.Set("Cache-Control", "no-cache, no-store")
	resp, err := t.forward.RoundTrip(r)
	if err != nil {
		return nil, t.blame(err, "check that the server is running, and that the proxy can reach "+target)
	}
	if isFromProxy(resp) {
		return nil, t.refusal(resp, target)
	}
	return resp, nil
}

// blame names the proxy in the remedy of a broken connection, which either the proxy or the server may have caused.
func (t *transport) blame(err error, remedy string) error {
	_, explained := errors.AsType[*apicall.RouteError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if explained || untrusted {
		return err
	}
	return &apicall.RouteError{Code: fault.PeerUnavailable, Err: err, Remedy: "the connection went through the proxy at " + t.proxy.Host + ": " + remedy}
}

// refusal closes the proxy's own response to a request, and returns it as an error.
func (t *transport) refusal(resp *http.Response, target string) error {
	defer resp.Body.Close()
	return refusalError(t.proxy, proxywire.ReadRefusal(resp, t.proxy.User), target, false)
}

// CloseIdleConnections is called by http.Client.
func (t *transport) CloseIdleConnections() {
	t.forward.CloseIdleConnections()
	t.tunneled.CloseIdleConnections()
}

// isFromProxy reports whether the response to a forwarded request is the proxy's own. Paddock's errors are JSON.
func isFromProxy(resp *http.Response) bool {
	if resp.StatusCode != http.StatusProxyAuthRequired && strings.Contains(resp.Header.Get("Content-Type"), "json") {
		return false
	}
	typical := []int{http.StatusForbidden, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	return slices.Contains(typical, resp.StatusCode) || proxywire.FromProxy(resp.StatusCode, resp.Header)
}

// neverConnected has the names that Squid and RFC 9209 give to a failure to connect to the server.
var neverConnected = []string{"ERR_CONNECT_FAIL", "ERR_DNS_FAIL", "connection_refused", "dns_error"}

// refusalError describes the proxy's answer to a request for the server at target, or to a CONNECT if tunnel is set.
func refusalError(proxy *url.URL, refusal *proxywire.Refusal, target string, tunnel bool) error {
	text := strings.TrimSpace(fmt.Sprintf("the proxy at %s answered %d %s", proxy.Host, refusal.Status, http.StatusText(refusal.Status)))
	// The client's user owns this password, so hiding the text reveals nothing, and keeps it out of logs.
	password, _ := proxy.User.Password()
	quotesPassword := password != "" && strings.Contains(refusal.Detail, password)
	if refusal.Detail != "" && !quotesPassword {
		text += " (" + refusal.Detail + ")"
	}
	e := &apicall.RouteError{Code: fault.PeerUnavailable, Err: errors.New(text)}
	switch {
	case refusal.Status == http.StatusProxyAuthRequired:
		e.Remedy = "check the user and password in the proxy's URL, which the CLI takes from " + Variable + "; only Basic authentication works"
	case refusal.Status < http.StatusInternalServerError && tunnel:
		e.Remedy = "ask the proxy's administrator to allow CONNECT to " + target
	case refusal.Status < http.StatusInternalServerError:
		e.Remedy = "ask the proxy's administrator to allow requests to " + target
	default:
		e.Remedy = "check that the server is running, and that the proxy can reach " + target
		e.Unsent = tunnel || slices.Contains(neverConnected, refusal.Detail)
		if !e.Unsent {
			e.Status = refusal.Status
		}
	}
	return e
}
