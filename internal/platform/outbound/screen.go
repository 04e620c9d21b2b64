package outbound

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// errorPageTimeout is how long the body of an error response may take to arrive before it is dropped.
const errorPageTimeout = 10 * time.Second

var errEcho = errors.New("TRACE and TRACK cannot pass the upstream proxy")

// RoundTrip implements http.RoundTripper. Callers may show its results to users, so it withholds
// every response that may quote the proxy's password.
func (t *Routed) RoundTrip(r *http.Request) (*http.Response, error) {
	var proxy *url.URL
	if t.Proxy != nil {
		proxy, _ = t.Proxy(r) // The transport below reports the error.
	}
	if proxy == nil {
		return t.Transport.RoundTrip(r)
	}
	carriesPassword := proxy.User != nil && r.URL.Scheme == "http" // With TLS, only the CONNECT has it.
	if carriesPassword && proxywire.EchoesRequest(r.Method) {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, errEcho
	}
	response, err := t.Transport.RoundTrip(r)
	switch {
	case err != nil:
		return nil, err
	case proxywire.FromProxy(response.StatusCode, response.Header):
		_ = response.Body.Close()
		return nil, proxywire.RefusalOf(response.StatusCode, response.Header)
	case carriesPassword && response.StatusCode >= http.StatusBadRequest:
		return screenError(response, proxy.User) // Not every proxy marks its own pages.
	}
	return response, nil
}

// screenError returns an error response unless it quotes the login. It drops a body that it cannot check.
func screenError(response *http.Response, user *url.Userinfo) (*http.Response, error) {
	body := response.Body
	defer body.Close()
	timeout := time.AfterFunc(errorPageTimeout, func() { _ = body.Close() })
	defer timeout.Stop()
	page, err := io.ReadAll(io.LimitReader(body, proxywire.MaxErrorPage+1))
	text, readable := proxywire.DecodePage(page, response.Header.Get("Content-Encoding"))

	var header strings.Builder
	_ = response.Header.Write(&header) // A Builder does not fail.
	if proxywire.QuotesAuthorization(response.Status+header.String()+string(text), user) {
		return nil, proxywire.RefusalOf(response.StatusCode, response.Header)
	}
	if err != nil || len(page) > proxywire.MaxErrorPage || !readable {
		page = nil
		response.Header.Del("Content-Encoding")
	}
	response.Body, response.ContentLength, response.Trailer = io.NopCloser(bytes.NewReader(page)), int64(len(page)), nil
	response.Header.Set("Content-Length", strconv.Itoa(len(page)))
	return response, nil
}
