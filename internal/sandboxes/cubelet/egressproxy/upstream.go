package egressproxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// upstream is the operator's proxy.
type upstream struct {
	netpolicy.Upstream
	url *url.URL // nil if there is none
}

func (o Options) upstream() (upstream, error) {
	text := cmp.Or(o.Upstream, o.Exit.Proxy)
	if text == "" {
		return upstream{}, nil
	}
	proxy, err := url.Parse(text)
	if o.Upstream == "" {
		proxy, err = proxywire.ParseProxy(text)
	}
	if err != nil || proxy.Scheme != "http" && proxy.Scheme != "https" || proxy.Hostname() == "" {
		// The setting may hold a password, so neither it nor err is quoted.
		return upstream{}, fault.New(fault.BadConfig, "cubelet.egress_upstream_proxy: must be a URL such as http://proxy.example:3128")
	}
	return upstream{netpolicy.UpstreamOf(o.Exit), proxy}, nil
}

// serves reports whether the connection to a target goes through the proxy.
func (u upstream) serves(to target) bool {
	port := strconv.Itoa(int(to.port))
	return u.url != nil && !(to.ip.IsValid() && u.Bypass(to.ip.String(), port)) && !(to.name != "" && u.Bypass(string(to.name), port))
}

// connect returns a tunnel to a target, or for plain HTTP/1 perhaps a connection that takes its requests.
// It gives the proxy the address, if the target has one, because a name could lead the proxy to another.
func (u upstream) connect(ctx context.Context, roots *x509.CertPool, to target, plain bool) (*serverConn, error) {
	host := string(to.name)
	if to.ip.IsValid() {
		host = to.ip.String()
	}
	// With an address, only a tunnel is sure to keep the Host header. Most proxies refuse one to port 80.
	if !plain || !u.ResolvesNames {
		c, err := u.tunnel(ctx, roots, net.JoinHostPort(host, strconv.Itoa(int(to.port))))
		refused, ok := errors.AsType[*proxywire.Refusal](err)
		if !plain || !ok || refused.Status == http.StatusProxyAuthRequired || refused.Status > http.StatusNotImplemented {
			return c, err
		}
	}
	c, err := u.open(ctx, roots)
	if err == nil {
		c.origin = "http://" + host
	}
	return c, err
}

func (u upstream) open(ctx context.Context, roots *x509.CertPool) (*serverConn, error) {
	c, err := dialTCP(ctx, proxywire.HostPort(u.url))
	if err != nil {
		return nil, errUpstream
	}
	if c.via = u.url; u.url.Scheme == "https" {
		secure := tls.Client(c.tcp, &tls.Config{ServerName: u.url.Hostname(), RootCAs: roots})
		if secure.HandshakeContext(ctx) != nil {
			reset(c.tcp)
			return nil, errUpstreamTLS
		}
		c.stream = secure
	}
	return c, nil
}

func (u upstream) tunnel(ctx context.Context, roots *x509.CertPool, address string) (*serverConn, error) {
	c, err := u.open(ctx, roots)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { reset(c.tcp) })()
	if err := requestTunnel(c.stream, u.url.User, address); err != nil {
		reset(c.tcp)
		return nil, err
	}
	return c, nil
}

func requestTunnel(c io.ReadWriter, user *url.Userinfo, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		request.Header.Set("Proxy-Authorization", proxywire.Authorization(user))
	}
	if request.Write(c) != nil {
		return errUpstream
	}
	response, err := http.ReadResponse(bufio.NewReader(byteReader{io.LimitReader(c, maxHeader)}), request) //nolint:bodyclose // the body is the tunnel
	switch {
	case err != nil:
		return errUpstream
	case response.StatusCode/100 != 2:
		return proxywire.ReadRefusal(response, user)
	}
	return nil
}

// byteReader keeps a bufio.Reader from reading ahead into the tunnel.
type byteReader struct{ r io.Reader }

func (b byteReader) Read(p []byte) (int, error) { return b.r.Read(p[:min(1, len(p))]) }

// addressTo rewrites a request for a connection on which the upstream proxy takes requests.
func (r *request) addressTo(c *serverConn) error {
	if r.origin = c.origin; r.target == "*" {
		r.target = ""
	}
	if r.header.remove("Proxy-Authorization"); c.via.User == nil {
		return nil
	}
	if proxywire.EchoesRequest(r.method) {
		return errEcho
	}
	r.header.set("Proxy-Authorization", proxywire.Authorization(c.via.User))
	return nil
}
