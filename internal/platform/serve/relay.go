package serve

import (
	"io"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
)

// Relay returns a handler that forwards requests with proxy. Use it in place of the proxy itself.
//
// ReverseProxy closes the request's body when the forwarding ends or fails. On an HTTP/1 connection, that
// call waits until the caller has sent the rest of the body. A caller that streams its input, and waits
// for output before it sends more, would then never learn that its request was cut off.
// The handler therefore leaves it to the server to close the body, after the response has ended.
func Relay(proxy *httputil.ReverseProxy) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body != nil && r.Body != http.NoBody {
			r = r.WithContext(r.Context()) // a copy, because the caller may forward the same request again
			r.Body = &relayedBody{Reader: r.Body}
		}
		proxy.ServeHTTP(w, r)
	})
}

// relayedBody refuses reads after Close, but does not close the body that it reads from.
type relayedBody struct {
	io.Reader
	closed atomic.Bool
}

func (b *relayedBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.Reader.Read(p)
}

func (b *relayedBody) Close() error {
	b.closed.Store(true)
	return nil
}
