package egressproxy

import (
	"cmp"
	"iter"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// exchange is what the proxy decides about one request, in any version of HTTP. It follows no redirect,
// and earlier requests on the connection earn it nothing.
type exchange struct {
	client    *client
	name      netpolicy.Domain
	to        target
	injection injection
}

// check finds the request's server and what to add. uri is the path and query, as the server will get them.
func (x *exchange) check(method, host, uri string, header iter.Seq2[string, string]) (err error) {
	c, config := x.client, x.client.sandbox.config.Load()
	decrypted := c.dialed.Port() == httpsPort
	if !decrypted {
		x.name = hostName(host, httpPort)
	} else if host != string(c.name) && hostName(host, httpsPort) != c.name {
		return errHost
	}
	if config.Policy.Freezes(x.name) {
		return errMixed
	}
	separates := func(r rune) bool { return r <= ' ' || r == 0x7f }
	if strings.EqualFold(method, http.MethodConnect) || uri != "*" && !strings.HasPrefix(uri, "/") || strings.ContainsFunc(uri, separates) {
		return errTarget
	}
	if x.to, err = config.route(x.name, c.dialed); err == nil && decrypted {
		path, _, _ := strings.Cut(uri, "?")
		x.injection, err = config.injectionFor(x.name, method, path, header)
	}
	return err
}

// refusal logs a failure, and returns the response for it.
func (x *exchange) refusal(err error) (status int, text string) {
	x.client.meter.note(x.name, err)
	why := refusalOf(err)
	return why.status, "Paddock's egress proxy: " + cmp.Or(string(x.name), x.client.dialed.Addr().String()) + ": " + why.reason
}
