package egressproxy

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// exchange is one request and its response.
type exchange struct {
	client    *client
	name      netpolicy.Domain
	to        target
	injection injection
	hasBody   bool // the response
	upload    upload
}

// serveRequest checks and forwards one request. It follows no redirect, and earlier requests on the
// connection earn it nothing.
func (c *client) serveRequest(w http.ResponseWriter, r *http.Request) {
	x := &exchange{client: c, name: c.name, upload: upload{request: r}}
	// A WebSocket has a connection to itself on both sides, and those are limited.
	if !isWebSocket(r) {
		if !c.sandbox.requests.acquire() {
			if x.refuse(w, errLimit); r.ProtoMajor == 2 {
				panic(http.ErrAbortHandler) // unlike a response, a reset does not wait for the client
			}
			return
		}
		defer c.sandbox.requests.release()
	}
	if err := x.check(r); err != nil {
		x.refuse(w, err)
	} else {
		x.forward(w, r)
	}
	// The request counts until the client takes the response. Otherwise the streams of a client that
	// does not read would pile up.
	if r.ProtoMajor == 2 {
		if x.hasBody {
			_ = http.NewResponseController(w).Flush() // fails only if the stream is gone
		}
		c.awaitWrite()
	}
}

func (x *exchange) forward(w http.ResponseWriter, r *http.Request) {
	c := x.client
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if len(x.injection.rules) > 0 {
		defer c.sandbox.hold(x.injection.validUnder, cancel)()
	}
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		c.meter.note(x.name, nil, x.injection.secrets...)
	}})
	controller := http.NewResponseController(w)
	_ = controller.EnableFullDuplex() // both HTTP versions support it
	proxy := httputil.ReverseProxy{
		Transport: c.sandbox.transports, BufferPool: &buffers, Rewrite: x.rewrite,
		ModifyResponse: func(response *http.Response) error {
			if conn, ok := response.Body.(io.ReadWriteCloser); ok { // status 101
				response.Body = upgraded{conn}
				return nil
			}
			w.Header()["Content-Type"] = nil // so that net/http does not guess one
			x.hasBody = response.ContentLength != 0
			body := &download{ReadCloser: response.Body, to: controller, size: response.ContentLength}
			if response.Body = body; x.upload.holdsConnection() {
				w.Header().Set("Connection", "close")
				body.abandon = cancel
			}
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
	proxy.ServeHTTP(w, r.WithContext(ctx))
}

// check finds the request's target and the headers to add.
func (x *exchange) check(r *http.Request) (err error) {
	c, config := x.client, x.client.sandbox.config.Load()
	decrypted := c.dialed.Port() == httpsPort
	if !decrypted {
		x.name = hostName(r.Host, httpPort)
	} else if r.Host != string(c.name) && hostName(r.Host, httpsPort) != c.name {
		return errHost
	}
	if r.Method == http.MethodConnect || r.URL.Opaque != "" {
		return errTarget
	}
	if x.to, err = config.route(x.name, c.dialed); err == nil && decrypted {
		x.injection, err = config.injectionFor(x.name, r)
	}
	return err
}

func (x *exchange) rewrite(p *httputil.ProxyRequest) {
	in, out := p.In, p.Out
	out.URL = &url.URL{
		Scheme: "http", Host: string(x.to.name),
		Path: in.URL.Path, RawPath: in.URL.RawPath, RawQuery: in.URL.RawQuery, ForceQuery: in.URL.ForceQuery,
	}
	if x.to.ip.IsValid() {
		out.URL.Host = x.to.ip.String()
	}
	if x.to.port == httpsPort {
		out.URL.Scheme = "https"
	}
	if out.Body != nil {
		x.upload.ReadCloser, out.Body = out.Body, &x.upload
	}
	out.Trailer = nil // ReverseProxy would announce a request's trailers, but not send them
	// After an upgrade to h2c or TLS, requests for other hosts would pass unseen.
	if !isWebSocket(in) {
		out.Header.Del("Connection")
		out.Header.Del("Upgrade")
	}
	for i, rule := range x.injection.rules {
		out.Header.Set(rule.Header, x.injection.values[i])
	}
}

func (x *exchange) refuse(w http.ResponseWriter, err error) {
	x.client.meter.note(x.name, err)
	if x.upload.holdsConnection() {
		w.Header().Set("Connection", "close") // instead of reading the body
	}
	x.hasBody = true
	why := refusalOf(err)
	http.Error(w, "Paddock's egress proxy: "+cmp.Or(string(x.name), x.client.dialed.Addr().String())+": "+why.reason, why.status)
}

func isWebSocket(r *http.Request) bool {
	return r.ProtoMajor == 1 && strings.EqualFold(r.Header.Get("Upgrade"), "websocket") && httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade")
}
