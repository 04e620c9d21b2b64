package outbound

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// echoingProxy answers every request itself, as a proxy that repeats the requested host or as a user's own server would.
// The first label of the host selects the answer, and the second is a word that the answer repeats.
func echoingProxy(w http.ResponseWriter, r *http.Request) {
	labels := strings.Split(r.URL.Hostname(), ".")
	word, login := labels[1], r.Header.Get("Proxy-Authorization")
	_, plain, _ := (&http.Request{Header: http.Header{"Authorization": {login}}}).BasicAuth()
	switch labels[0] {
	case "page":
		http.Error(w, "blocked: "+word, http.StatusForbidden)
	case "login":
		http.Error(w, "my page "+strings.Repeat("x", 8000)+word, http.StatusProxyAuthRequired)
	case "squid":
		w.Header().Set("X-Squid-Error", word)
		w.WriteHeader(http.StatusBadGateway)
	case "status":
		w.Header().Set("Proxy-Status", "proxy; error="+word)
		w.WriteHeader(http.StatusBadGateway)
	case "quote":
		http.Error(w, "you sent "+login, http.StatusForbidden)
	case "decoded":
		http.Error(w, "no access for paddock:"+plain, http.StatusForbidden)
	case "wrong":
		http.Error(w, plain+" is wrong", http.StatusProxyAuthRequired)
	case "header":
		w.Header().Set("X-Request", login)
		w.WriteHeader(http.StatusForbidden)
	case "zipped":
		w.Header().Set("Content-Encoding", "gzip")
		w.WriteHeader(http.StatusForbidden)
		zipped := gzip.NewWriter(w)
		fmt.Fprint(zipped, login)
		_ = zipped.Close()
	case "long":
		http.Error(w, strings.Repeat(" ", 1<<20)+login, http.StatusForbidden)
	case "trace":
		fmt.Fprint(w, login)
	}
}

func TestNothingThatCallersSeeDependsOnThePassword(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(echoingProxy))
	defer proxy.Close()
	see := func(password, method, address string) string {
		use(t, Exit{Proxy: url.UserPassword("paddock", password).String() + "@" + proxy.Listener.Addr().String()})
		request, _ := http.NewRequestWithContext(t.Context(), method, address, nil)
		response, err := Route(&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		response.Header.Del("Date")
		body, err := io.ReadAll(response.Body)
		return fmt.Sprint(response.Status, response.Header, response.ContentLength, string(body), err)
	}
	for _, call := range []string{
		"GET https://page", "GET https://login", "GET https://squid", "GET https://status", "GET https://quote", "GET https://decoded", "GET https://wrong",
		"GET http://page", "GET http://login", "GET http://squid", "GET http://status", "GET http://quote", "GET http://wrong",
		"GET http://header", "GET http://zipped", "GET http://long", "TRACE http://trace",
	} {
		method, address, _ := strings.Cut(call+".guessed.test/", " ")
		if right, wrong := see("guessed", method, address), see("something-else", method, address); right != wrong {
			t.Errorf("%s: the caller sees %.150q or %.150q, depending on the password", call, right, wrong)
		}
	}
	for address, want := range map[string]string{
		"http://page.guessed.test/":           "blocked: guessed", // a server's own error page arrives
		"https://page.guessed.test/":          "(blocked: guessed)",
		"http://squid.ERR_DNS_FAIL.test/":     "502 Bad Gateway (ERR_DNS_FAIL)",
		"http://status.dns_timeout.test/":     "502 Bad Gateway (dns_timeout)",
		"http://login.call_the_operator.test": "407 Proxy Authentication Required: ",
	} {
		if got := see("guessed", http.MethodGet, address); !strings.Contains(got, want) {
			t.Errorf("%s: %.200q, want %q", address, got, want)
		}
	}
}
