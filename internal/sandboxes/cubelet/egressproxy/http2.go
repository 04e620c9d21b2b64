package egressproxy

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// http2Stream is one HTTP/2 request and its response.
type http2Stream struct {
	exchange
	uri     string
	hasBody bool // the response
}

// serveStream checks and forwards one HTTP/2 request.
func (c *client) serveStream(w http.ResponseWriter, r *http.Request) {
	x := &http2Stream{exchange: exchange{client: c, name: c.name}, uri: originalURI(r)}
	if !c.sandbox.requests.acquire() {
		x.refuse(w, errLimit)
		panic(http.ErrAbortHandler) // unlike a response, a reset does not wait for the client
	}
	defer c.sandbox.requests.release()
	header := func(yield func(string, string) bool) {
		for name, values := range r.Header {
			if slices.ContainsFunc(values, func(value string) bool { return !yield(name, value) }) {
				return
			}
		}
	}
	if err := x.check(r.Method, r.Host, x.uri, header); err != nil {
		x.refuse(w, err)
	} else {
		x.forward(w, r)
	}
	// The request counts until the client takes the response. Otherwise the streams of a client that
	// does not read would pile up.
	if x.hasBody {
		_ = http.NewResponseController(w).Flush() // fails only if the stream is gone
	}
	c.awaitWrite()
}

func (x *http2Stream) forward(w http.ResponseWriter, r *http.Request) {
	c := x.client
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if len(x.injection.rules) > 0 {
		defer c.sandbox.hold(x.injection.validUnder, cancel)()
	}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		c.meter.note(x.name, nil, x.injection.secrets...)
	}})
	proxy := httputil.ReverseProxy{
		Transport: c.sandbox.transports, BufferPool: &buffers, Rewrite: x.rewrite,
		ModifyResponse: func(response *http.Response) error {
			if response.StatusCode == http.StatusSwitchingProtocols {
				return errResponse
			}
			if c.sandbox.server.proxy.serves(x.to) && proxywire.FromProxy(response.StatusCode, response.Header) {
				return proxywire.RefusalOf(response.StatusCode, response.Header) // its page may quote the request
			}
			for _, name := range []string{"Content-Type", "Content-Length", "Date"} {
				w.Header()[name] = nil // so that net/http does not add it
			}
			if x.injection.dropsBody(response.StatusCode, response.Header["Location"]) {
				_ = response.Body.Close() // it only cancels the stream
				response.Body, response.ContentLength, response.Trailer = http.NoBody, 0, nil
				response.Header.Del("Content-Encoding")
				response.Header.Set("Content-Length", "0")
			}
			x.hasBody = response.ContentLength != 0
			response.Body = &download{ReadCloser: response.Body, to: http.NewResponseController(w), size: response.ContentLength}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if r.Context().Err() != nil { // the program gave up, which is no failure to log
				panic(http.ErrAbortHandler)
			}
			if ctx.Err() != nil {
				err = errSecret
			}
			x.refuse(w, err)
		},
	}
	proxy.ServeHTTP(concealingWriter{w, &x.injection}, r.WithContext(ctx))
	x.injection.concealHeader(w.Header()) // it now has the trailer
}

func (x *http2Stream) rewrite(p *httputil.ProxyRequest) {
	in, out := p.In, p.Out
	for name, values := range in.Header { // ReverseProxy has removed those that are meant for proxies
		if out.Header[name] = values; x.injection.excludes(name, strings.Join(values, ",")) {
			delete(out.Header, name)
		}
	}
	out.URL = &url.URL{Scheme: "http", Host: string(x.to.name), Opaque: x.injection.apply(x.uri, out.Header.Set)}
	if strings.HasPrefix(x.uri, "//") { // net/http takes what follows for a host
		out.URL.Opaque = "//" + in.Host + out.URL.Opaque
	}
	if x.to.ip.IsValid() {
		out.URL.Host = x.to.ip.String()
	}
	if x.to.port == httpsPort {
		out.URL.Scheme = "https"
	}
	if out.Trailer = nil; out.Body != nil {
		maps.DeleteFunc(in.Trailer, func(name string, _ []string) bool { return !allowedInTrailer(name) || x.injection.sets(name) })
		out.Body, out.Trailer = upload{out.Body, in.Body}, in.Trailer // the end of the body fills in that map
	}
}

func (x *http2Stream) refuse(w http.ResponseWriter, err error) {
	x.hasBody = true
	status, text := x.refusal(err)
	http.Error(w, text, status)
}
