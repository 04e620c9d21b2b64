package client_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

// behindProxy starts a server, and returns an address for it that only a service.Proxy resolves.
func behindProxy(t *testing.T, certificate *tls.Config) string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "" {
			t.Error("the server got the proxy's password")
		}
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/cube/snapshot" {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"error": {"code": "permission_denied", "message": "no"}}`)
			return
		}
		fmt.Fprint(w, "{}")
	}))
	if certificate != nil {
		server.TLS = certificate.Clone()
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "127.0.0.1", service.ProxiedHost, 1)
}

func TestCallsGoThroughAProxy(t *testing.T) {
	t.Setenv("PADDOCK_INSECURE_HTTP", "true")
	certificate := service.NewCertificate(t).TLS
	trust := certificate.Clone()
	trust.ServerName = "localhost" // the name in the master's certificate
	for _, proxyTLS := range []*tls.Config{nil, certificate} {
		for _, masterTLS := range []*tls.Config{nil, certificate} {
			proxy, address := service.NewProxy(t, proxyTLS), behindProxy(t, masterTLS)
			for _, c := range []*client.Client{
				client.New(address, "key", client.WithProxy(proxy.URL), client.WithTLSConfig(trust)),
				client.New(address, "key", client.WithHTTPClient(&http.Client{Transport: &http.Transport{TLSClientConfig: trust}})).With(client.WithProxy(proxy.URL)),
			} {
				if err := c.Health(t.Context()); err != nil {
					t.Errorf("%s: %v", address, err)
				}
				if _, err := c.GetSnapshot(t.Context(), "x"); !errors.Is(err, fault.PermissionDenied) {
					t.Errorf("the master's own 403 became %v", err)
				}
			}
			if _, err := workspaces.New(address, "key", "t", workspaces.WithProxy(proxy.URL), workspaces.WithTLSConfig(trust)).GetTenant(t.Context()); err != nil {
				t.Errorf("the Workspace API at %s: %v", address, err)
			}
		}
	}
}

func TestAProxysFailuresAreReportedAsItsOwn(t *testing.T) {
	t.Setenv("PADDOCK_INSECURE_HTTP", "true")
	proxy, secure := service.NewProxy(t, nil), service.NewProxy(t, service.NewCertificate(t).TLS)
	wrongUser := strings.Replace(proxy.URL, "alice", "bob", 1)
	master, closed := behindProxy(t, nil), service.FreeAddr(t)
	for _, c := range []struct{ address, proxyURL, message, remedy string }{
		{master, wrongUser, "answered 407", "user and password"},
		{"http://elsewhere.invalid", proxy.URL, "answered 403 Forbidden (not on the list)", "elsewhere.invalid:80"},
		{"https://elsewhere.invalid", proxy.URL, "answered 403", "CONNECT to elsewhere.invalid:443"},
		{"http://" + strings.Replace(closed, "127.0.0.1", service.ProxiedHost, 1), proxy.URL, "answered 50", "the proxy can reach"},
		{master, "http://" + url.UserPassword("alice", proxy.Password).String() + "@" + closed, "connect to the proxy at " + closed, "proxy's URL"},
		{master, secure.URL, "certificate", "CA of the proxy"},
		{master, strings.Replace(proxy.URL, "http:", "socks5:", 1), "invalid_input", ""},
		{master, strings.TrimPrefix(proxy.URL, "http://"), "invalid_input", ""},
		{master, "http://alice:" + proxy.Password + "@proxy.invalid", "invalid_input", ""},
	} {
		api := client.New(c.address, "key", client.WithProxy(c.proxyURL), client.WithRetryTime(0))
		_, execErr := api.Exec(t.Context(), client.ExecRequest{SandboxID: "i1", Command: []string{"true"}}, io.Discard, io.Discard)
		for _, err := range []error{api.Health(t.Context()), execErr} {
			e, ok := errors.AsType[*client.Error](err)
			if !ok || !strings.Contains(e.Message, "proxy") || !strings.Contains(e.Message, c.message) || !strings.Contains(e.Remedy, c.remedy) {
				t.Fatalf("%+v: got %#v", c, err)
			}
			for _, secret := range []string{proxy.Password[:20], secure.Password[:20], "Basic Y"} {
				if strings.Contains(fmt.Sprint(e.ErrorDetail), secret) {
					t.Errorf("%+v shows the password", e.ErrorDetail)
				}
			}
		}
	}
}

// Repeating a wrong password could lock the user's account.
func TestAProxysRefusalIsNotRetried(t *testing.T) {
	t.Setenv("PADDOCK_INSECURE_HTTP", "true")
	proxy := service.NewProxy(t, nil)
	api := client.New(behindProxy(t, nil), "key", client.WithProxy(strings.Replace(proxy.URL, "alice", "bob", 1)))
	_, execErr := api.Exec(t.Context(), client.ExecRequest{SandboxID: "i1", Command: []string{"true"}}, io.Discard, io.Discard)
	if err := api.Health(t.Context()); err == nil || execErr == nil || proxy.Requests("GET") != 1 || proxy.Requests("CONNECT") != 1 {
		t.Errorf("%v and %v, after %d requests and %d tunnels", err, execErr, proxy.Requests("GET"), proxy.Requests("CONNECT"))
	}
}

func TestAProxyIsNotIgnoredForAnUnknownTransport(t *testing.T) {
	hc := &http.Client{Transport: http.NewFileTransport(http.Dir(t.TempDir()))}
	err := client.New("http://master.invalid", "key", client.WithHTTPClient(hc), client.WithProxy("http://proxy.invalid")).Health(t.Context())
	if !errors.Is(err, fault.InvalidInput) {
		t.Error(err)
	}
}
