package egressproxy

import (
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// strictProxy tunnels only to port 443, always at publicIP. It answers plain requests itself, with their
// target and Host. The channel gets the target of each tunnel.
func strictProxy(t *testing.T, exit outbound.Exit) (func(*Options), chan string) {
	tunnels, user := make(chan string, 100), url.UserPassword("user", "hunter2")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		login := r.Header.Values("Proxy-Authorization")
		switch {
		case len(login) != 1 || login[0] != proxywire.Authorization(user):
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.URL.Path == "/quote":
			http.Error(w, "<html>Denied: "+url.QueryEscape(login[0]), http.StatusForbidden)
		case r.URL.Path == "/zipped":
			w.Header().Set("Content-Encoding", "gzip")
			w.WriteHeader(http.StatusBadGateway)
			zipped := gzip.NewWriter(w)
			fmt.Fprint(zipped, login[0])
			_ = zipped.Close()
		case r.URL.Path == "/guess":
			http.Error(w, "is it hunter2?", http.StatusNotFound)
		case r.URL.Path == "/marked":
			w.Header().Set("X-Squid-Error", r.URL.RawQuery)
			w.WriteHeader(http.StatusForbidden)
		case strings.HasPrefix(r.RequestURI, "named."):
			http.Error(w, "blocked: "+r.RequestURI, http.StatusForbidden)
		case r.URL.Path == "/long":
			http.Error(w, strings.Repeat(" ", 2*proxywire.MaxErrorPage)+login[0], http.StatusNotFound)
		case r.URL.Path == "/chunked":
			w.WriteHeader(http.StatusNotFound)
			_ = http.NewResponseController(w).Flush()
			fmt.Fprint(w, "the server's own page")
		case r.Method != http.MethodConnect:
			fmt.Fprint(w, r.RequestURI)
		case !strings.HasSuffix(r.RequestURI, ":443") || strings.HasPrefix(r.RequestURI, "refused."):
			http.Error(w, "category: games", http.StatusForbidden)
		default:
			tunnels <- r.RequestURI
			server, err := net.Dial("tcp", publicIP+":443")
			if err != nil {
				panic(http.ErrAbortHandler)
			}
			defer server.Close()
			c, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprint(c, "HTTP/1.1 200 OK\r\n\r\n")
			go func() { _, _ = io.Copy(c, server); _ = c.Close() }()
			_, _ = io.Copy(server, c)
		}
	}))
	t.Cleanup(s.Close)
	exit.Proxy = user.String() + "@" + s.Listener.Addr().String()
	return func(o *Options) { o.Exit = exit }, tunnels
}

func TestTheUpstreamProxyGetsOnlyAddressesByDefault(t *testing.T) {
	option, tunnels := strictProxy(t, outbound.Exit{NoProxy: "neighbor.test"})
	b := newWorld(t, option).sandbox(netpolicy.Policy{Internet: true})
	b.want("GET http://cdn.test/a?b", "200 http://"+publicIP+"/a?b")
	b.want("GET https://neighbor.test/", "neighbor.test/")
	if len(tunnels) > 0 {
		t.Errorf("an exempt name led to a tunnel to %s", <-tunnels)
	}
	b.want("GET https://cdn.test/", "cdn.test/")
	if got := <-tunnels; got != publicIP+":443" {
		t.Errorf("the tunnel is to %s", got)
	}
}

func TestTheUpstreamProxyResolvesNames(t *testing.T) {
	option, tunnels := strictProxy(t, outbound.Exit{ResolvesNames: true})
	w := newWorld(t, option)
	b := w.sandbox(usualPolicy())
	b.want("GET https://unknown.api.test/", token)
	if got := <-tunnels; got != "unknown.api.test:443" {
		t.Errorf("the tunnel is to %s", got)
	}
	b.want("GET http://cdn.test/a Host cdn.test:8080 Proxy-Authorization mine", "200 http://cdn.test/a")
	b.want("GET http://cdn.test/ Host neighbor.test", ReasonPolicy)
	b.want("GET https://neighbor.test/", "access denied")
	const reason = "the upstream proxy answered 403 Forbidden (category: games)"
	if b.want("GET https://refused.api.test/", reason); w.logged("refused.api.test", reason).Verdict != Failed {
		t.Errorf("the log has %+v", w.entries)
	}
	if queries := w.dns.Queries(); len(queries) > 0 {
		t.Errorf("the host looked up %v", queries)
	}

	b.Policy = netpolicy.Policy{Internet: true, Deny: networks("10.0.0.0/8"), DenyNames: []netpolicy.Domain{"neighbor.test"}}
	b.set("")
	b.want("GET http://unknown.test/", "200 http://unknown.test/")
	b.want("GET http://neighbor.test/", ReasonPolicy)
	b.want("GET http://cdn.test/ Host intranet", errLookup.reason) // the proxy would complete it
	b.Policy, b.dials = netpolicy.Policy{Internet: true, Deny: networks(publicIP + "/32")}, otherIP
	b.set("")
	w.dns.Set("other.test", "@ 60 A "+otherIP)
	b.want("GET http://other.test/", "200 http://other.test/")
	b.want("GET http://cdn.test/", ReasonPolicy)
	b.want("GET http://unknown.test/", errUnchecked.reason)
}

func TestTheUpstreamProxysPasswordStaysOutside(t *testing.T) {
	option, _ := strictProxy(t, outbound.Exit{ResolvesNames: true})
	b := newWorld(t, option).sandbox(usualPolicy())
	b.want("TRACE http://cdn.test/", errEcho.reason)
	b.want("GET http://cdn.test/quote", "the upstream proxy answered 403 Forbidden")
	b.want("GET http://cdn.test/zipped", "the upstream proxy answered 502 Bad Gateway")
	b.want("GET http://cdn.test/guess", "404 is it hunter2?") // a right guess changes nothing
	b.want("GET https://named.hunter2.api.test/", "(blocked: named.hunter2.api.test:443)")
	b.want("GET http://cdn.test/marked?ERR_DNS_FAIL", "403 Forbidden (ERR_DNS_FAIL)")
	if right, wrong := fetch(b.http1, "GET http://cdn.test/marked?hunter2"), fetch(b.http1, "GET http://cdn.test/marked?hunter3"); right != wrong {
		t.Errorf("a right guess in a header gives %q, and a wrong one %q", right, wrong)
	}
	b.want("GET http://cdn.test/long", "404")
	b.want("GET http://cdn.test/chunked", "404 the server's own page")
	b.want("HEAD http://cdn.test/chunked", "404")
	b.want("GET http://cdn.test/", "200 http://cdn.test/")
}
