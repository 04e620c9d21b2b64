package egressproxy

import (
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// injection is what the rules add to one request.
type injection struct {
	name         netpolicy.Domain
	method, path string // empty if the server might take another from a header

	rules   netpolicy.Rules
	values  []string // of each rule's header
	secrets []string // names
}

func (c *config) injectionFor(name netpolicy.Domain, r *http.Request) (injection, error) {
	if netpolicy.Echoes(r.Method) {
		return injection{}, nil
	}
	in := injection{name: name, method: r.Method, path: r.URL.EscapedPath()}
	for header, values := range r.Header {
		switch http.CanonicalHeaderKey(strings.ReplaceAll(header, "_", "-")) { // CGI treats both alike
		case "X-Http-Method-Override", "X-Http-Method", "X-Method-Override":
			if in.method = ""; slices.ContainsFunc(values, netpolicy.Echoes) {
				return injection{}, nil
			}
		case "X-Original-Url", "X-Rewrite-Url":
			in.path = ""
		}
	}
	in.rules = c.Policy.Inject.Match(name, in.method, in.path)
	for _, rule := range in.rules {
		value, ok := c.Secrets[rule.Key()]
		if !ok {
			return injection{}, errSecret
		}
		in.values, in.secrets = append(in.values, value), append(in.secrets, rule.Secrets()...)
	}
	return in, nil
}

// validUnder reports whether c would still set the same headers. So a stream outlives the rotation of
// its secret, but not the deletion of the secret or the rule.
func (in *injection) validUnder(c *config) bool {
	current := c.Policy.Inject.Match(in.name, in.method, in.path)
	for _, used := range in.rules {
		if !slices.ContainsFunc(current, func(r netpolicy.Rule) bool {
			_, ok := c.Secrets[r.Key()]
			return ok && strings.EqualFold(r.Header, used.Header)
		}) {
			return false
		}
	}
	return true
}
