package egressproxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"

	"golang.org/x/net/http/httpproxy"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

// upstreamFunc returns the operator's proxy for a resolved target, or nil to connect directly.
type upstreamFunc func(target) *url.URL

func parseUpstream(setting string) (upstreamFunc, error) {
	if setting == "" {
		return func(target) *url.URL { return nil }, nil
	}
	proxy, err := url.Parse(setting)
	if err != nil || proxy.Scheme != "http" && proxy.Scheme != "https" || proxy.Hostname() == "" {
		// The setting may hold a password, so neither it nor err is quoted.
		return nil, fault.New(fault.BadConfig, "cubelet.egress_upstream_proxy: must be a URL such as http://proxy.example:3128")
	}
	choose := (&httpproxy.Config{HTTPSProxy: setting, NoProxy: httpproxy.FromEnvironment().NoProxy}).ProxyFunc()
	exempt := func(host string, port uint16) bool {
		u, err := choose(&url.URL{Scheme: "https", Host: net.JoinHostPort(host, strconv.Itoa(int(port)))})
		return u == nil && err == nil
	}
	return func(to target) *url.URL {
		// At the proxy, a private address could be another machine than the one that the policy allows.
		if outbound.Private(to.ip) || exempt(to.ip.String(), to.port) || to.name != "" && exempt(string(to.name), to.port) {
			return nil
		}
		return proxy
	}, nil
}

// tunnel connects through an HTTP proxy. It asks for the address that was checked: given a name, the
// proxy could resolve it to one that the policy forbids.
func tunnel(ctx context.Context, proxy *url.URL, roots *x509.CertPool, to netip.AddrPort) (*serverConn, error) {
	c, err := dialTCP(ctx, outbound.HostPort(proxy))
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { reset(c.tcp) })()
	if proxy.Scheme == "https" {
		c.stream = tls.Client(c.tcp, &tls.Config{ServerName: proxy.Hostname(), RootCAs: roots})
	}
	if err := requestTunnel(c.stream, proxy.User, to.String()); err != nil {
		reset(c.tcp)
		return nil, err
	}
	return c, nil
}

func requestTunnel(c io.ReadWriter, user *url.Userinfo, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := request.Write(c); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(byteReader{io.LimitReader(c, maxHeader)}), request) //nolint:bodyclose // the body is the tunnel
	if err == nil && response.StatusCode/100 != 2 {
		return errUpstream
	}
	return err
}

// byteReader keeps a bufio.Reader from reading ahead into the tunnel.
type byteReader struct{ r io.Reader }

func (b byteReader) Read(p []byte) (int, error) { return b.r.Read(p[:min(1, len(p))]) }
