package outbound

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http/httpproxy"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// Exit is how traffic leaves a company's network. The zero value leaves it to HTTPS_PROXY and the system's CAs.
type Exit struct {
	Proxy         string // a URL, which may have a password
	NoProxy       string // as in NO_PROXY
	ResolvesNames bool   // only the proxy resolves the names that it serves
	CA            []byte // PEM certificates to trust besides the system's
}

// Bypass returns a function that reports whether a host is reached without the proxy: localhost, a
// private address, or what NoProxy lists.
func (e Exit) Bypass() func(host, port string) bool {
	choose := (&httpproxy.Config{HTTPSProxy: "proxy.invalid", NoProxy: e.NoProxy}).ProxyFunc()
	return func(host, port string) bool {
		// At the proxy, a private address could be another machine than the one that was allowed.
		if ip, err := netip.ParseAddr(host); err == nil && Private(ip) {
			return true
		}
		u, err := choose(&url.URL{Scheme: "https", Host: net.JoinHostPort(strings.ToLower(strings.TrimSuffix(host, ".")), port)})
		return u == nil && err == nil
	}
}

// routing is an Exit in the form that transports use.
type routing struct {
	Exit
	proxy func(*http.Request) (*url.URL, error)

	once   sync.Once
	client *http.Client
}

// current belongs to the process, like the variables and the system's CAs that it extends.
var current atomic.Pointer[routing]

func init() { current.Store(&routing{proxy: http.ProxyFromEnvironment}) }

// Use makes e the exit of the transports that Route returns from now on.
func Use(e Exit) error {
	r := &routing{Exit: e, proxy: http.ProxyFromEnvironment}
	if e.Proxy != "" {
		proxy, err := proxywire.ParseProxy(e.Proxy)
		if err != nil {
			return err
		}
		bypass := e.Bypass()
		r.proxy = func(request *http.Request) (*url.URL, error) {
			if host, port, _ := net.SplitHostPort(proxywire.HostPort(request.URL)); bypass(host, port) {
				return nil, nil
			}
			return proxy, nil
		}
	}
	current.Store(r)
	return nil
}

// HasProxy reports whether the process's Exit names a proxy, which replaces that of the variables.
func HasProxy() bool { return current.Load().Proxy != "" }

// ProxyResolvesNames reports whether that proxy alone resolves the names that it serves.
func ProxyResolvesNames() bool { return HasProxy() && current.Load().ResolvesNames }

// Routed is a transport to services outside the installation. It reports an answer of the proxy itself as a *proxywire.Refusal.
type Routed struct {
	*http.Transport
	resolvesNames bool
}

// Route gives base, which it takes over, the process's proxy, and adds the company's CA to its roots.
// Never use it between roles: they connect directly, and that CA must not authenticate one.
func Route(base *http.Transport) *Routed {
	r := current.Load()
	base.Proxy = r.proxy
	base.OnProxyConnectResponse = func(_ context.Context, proxy *url.URL, _ *http.Request, response *http.Response) error {
		if response.StatusCode == http.StatusOK {
			return nil
		}
		return proxywire.ReadRefusal(response, proxy.User)
	}
	if len(r.CA) > 0 {
		config := base.TLSClientConfig.Clone()
		if config == nil {
			// A configuration would otherwise turn off HTTP/2.
			config, base.ForceAttemptHTTP2 = &tls.Config{MinVersion: tls.VersionTLS12}, base.ForceAttemptHTTP2 || base.DialContext == nil
		}
		if config.RootCAs != nil {
			config.RootCAs = config.RootCAs.Clone()
		} else if config.RootCAs, _ = x509.SystemCertPool(); config.RootCAs == nil {
			config.RootCAs = x509.NewCertPool()
		}
		config.RootCAs.AppendCertsFromPEM(r.CA)
		base.TLSClientConfig = config
	}
	return &Routed{Transport: base, resolvesNames: ProxyResolvesNames()}
}

// Client is http.DefaultClient with the process's proxy and the company's CA.
func Client() *http.Client {
	r := current.Load()
	r.once.Do(func() { r.client = &http.Client{Transport: Route(http.DefaultTransport.(*http.Transport).Clone())} })
	return r.client
}
