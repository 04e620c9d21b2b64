package service

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// ProxiedHost is the only name that a Proxy allows. Nothing else resolves it; the proxy takes it for 127.0.0.1.
const ProxiedHost = "behind-proxy.invalid"

// Proxy is an HTTP proxy that needs a password. Like Squid, it passes a WebSocket only through a tunnel.
type Proxy struct {
	URL      string // with the user and password
	Password string

	authorization string
	mu            sync.Mutex
	methods       map[string]int
}

// NewProxy starts a Proxy, which ends with the test. With a certificate, its URL begins with https://.
func NewProxy(tb testing.TB, certificate *tls.Config) *Proxy {
	tb.Helper()
	p := &Proxy{Password: rand.Text() + "@/#", methods: map[string]int{}}
	p.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte("alice:"+p.Password))
	server := httptest.NewUnstartedServer(http.HandlerFunc(p.serve))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if certificate != nil {
		server.TLS = certificate.Clone()
		server.StartTLS()
	} else {
		server.Start()
	}
	tb.Cleanup(server.Close)
	p.URL = strings.Replace(server.URL, "://", "://"+url.UserPassword("alice", p.Password).String()+"@", 1)
	return p
}

// Requests returns how many requests with a method the proxy has received, including those that it refused.
func (p *Proxy) Requests(method string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.methods[method]
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.methods[r.Method]++
	p.mu.Unlock()
	target := net.JoinHostPort("127.0.0.1", r.URL.Port())
	switch given := r.Header.Get("Proxy-Authorization"); {
	case given != p.authorization:
		http.Error(w, "rejected "+given, http.StatusProxyAuthRequired) // some proxies quote the request
	case r.URL.Hostname() != ProxiedHost:
		http.Error(w, "not on the list", http.StatusForbidden)
	case r.Method == http.MethodConnect:
		tunnel(w, target)
	default:
		r.Header.Del("Upgrade")
		forward := httputil.ReverseProxy{FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Host = target }}
		forward.ServeHTTP(w, r)
	}
}

func tunnel(w http.ResponseWriter, target string) {
	far, err := net.Dial("tcp", target)
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	defer far.Close()
	near, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	fmt.Fprint(near, "HTTP/1.1 200 Connection established\r\n\r\n")
	Splice(near, far)
}

// Splice copies between two connections until one of them ends, and then closes both.
func Splice(a, b net.Conn) {
	ended := make(chan struct{}, 2)
	for _, pair := range [][2]net.Conn{{a, b}, {b, a}} {
		go func() {
			_, _ = io.Copy(pair[0], pair[1]) // the peers notice a failure
			ended <- struct{}{}
		}()
	}
	<-ended
	_, _ = a.Close(), b.Close()
}
