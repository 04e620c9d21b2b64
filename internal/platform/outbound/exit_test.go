package outbound

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

func use(t *testing.T, e Exit) {
	t.Helper()
	before := current.Load()
	t.Cleanup(func() { current.Store(before) })
	if err := Use(e); err != nil {
		t.Fatal(err)
	}
}

func fetch(t *testing.T, transport http.RoundTripper, address string) (string, error) {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func TestParseProxy(t *testing.T) {
	for text, valid := range map[string]bool{
		"http://proxy:3128": true, "https://proxy/": true, "proxy:3128": true, " HTTP://u:p%40ss@proxy:3128\n": true, "http://u:p@ss@proxy": true,
		"": false, "socks5://proxy": false, "http://u:hunter2/x@proxy": false, "http://u:123#hunter2@proxy": false, "http://u:hunter2%@proxy": false,
		"http://proxy:99999": false, "http://proxy/proxy.pac": false,
	} {
		if _, err := proxywire.ParseProxy(text); (err == nil) != valid || err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// This test only classifies hosts. It connects to nothing.
func TestBypass(t *testing.T) {
	bypass := Exit{NoProxy: "corp.test,.lab.test,203.0.113.0/24,one.test:8443,"}.Bypass()
	for host, want := range map[string]bool{
		"corp.test": true, "Git.Corp.test.": true, "a.lab.test": true, "203.0.113.9": true, "localhost": true, "10.1.2.3": true, "::1": true,
		"notcorp.test": false, "one.test": false, "198.51.100.1": false,
	} {
		if bypass(host, "443") != want {
			t.Errorf("%s: bypassed is %v", host, !want)
		}
	}
}

func TestRouteUsesTheProxyAndTheCA(t *testing.T) {
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") }))
	defer site.Close()
	user := url.UserPassword("paddock", "hunter2")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Proxy-Authorization") != proxywire.Authorization(user):
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.Host == "example.com:443":
			far, err := net.Dial("tcp", site.Listener.Addr().String())
			if err != nil {
				t.Error(err)
				return
			}
			defer far.Close()
			near, _, _ := http.NewResponseController(w).Hijack()
			defer near.Close()
			fmt.Fprint(near, "HTTP/1.1 200 OK\r\n\r\n")
			go func() { _, _ = io.Copy(far, near) }()
			_, _ = io.Copy(near, far)
		case r.URL.Hostname() == "titled.test":
			http.Error(w, "<html><title>Category:\n gambling</title>", http.StatusForbidden)
		case r.URL.Hostname() == "echo.test":
			http.Error(w, "you sent "+r.Header.Get("Proxy-Authorization"), http.StatusForbidden)
		default:
			w.Header().Set("X-Squid-Error", "ERR_ACCESS_DENIED 0")
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer proxy.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: site.Certificate().Raw})
	use(t, Exit{Proxy: user.String() + "@" + proxy.Listener.Addr().String(), CA: ca, ResolvesNames: true})

	guard := Guard{Allows: func(string, netip.Addr) bool { return false }, Reject: reject, ResolveProxied: true}
	transport := guard.Transport(&http.Transport{DisableKeepAlives: true}, time.Minute)
	if body, err := fetch(t, transport, "https://example.com/"); body != "hello" {
		t.Errorf("a name that only the proxy resolves: %v", err)
	}
	if _, err := fetch(t, transport, site.URL); !errors.Is(err, errRejected) {
		t.Errorf("a loopback address: %v", err)
	}
	if _, err := fetch(t, &http.Transport{}, site.URL); err == nil {
		t.Error("a transport that was not routed trusts the CA")
	}
	for address, want := range map[string]string{
		"https://denied.test": "403 Forbidden (ERR_ACCESS_DENIED)", "http://denied.test": "403 Forbidden (ERR_ACCESS_DENIED)",
		"https://titled.test": "403 Forbidden (Category: gambling)", "https://echo.test": "403 Forbidden",
	} {
		if _, err := fetch(t, transport, address); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", address, err, want)
		}
	}
	use(t, Exit{Proxy: "paddock:wrong@" + proxy.Listener.Addr().String()})
	if _, err := fetch(t, Client().Transport, "http://example.com/"); err == nil || !strings.Contains(err.Error(), "user and password") {
		t.Errorf("a wrong password: %v", err)
	}
}

func TestResolvingNamesAppliesOnlyToTheExitsProxy(t *testing.T) {
	use(t, Exit{ResolvesNames: true})
	if guarded := (Guard{ResolveProxied: true}).Transport(&http.Transport{}, time.Minute); !guarded.guard.ResolveProxied {
		t.Error("names for the proxy of HTTPS_PROXY are not checked")
	}
}
