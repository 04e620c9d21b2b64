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
	in.rules = c.rules.Match(name, in.method, in.path)
	for _, rule := range in.rules {
		value, ok := c.Secrets[rule.Value]
		if !ok {
			return injection{}, errSecret
		}
		in.values, in.secrets = append(in.values, value), append(in.secrets, c.secretNames[rule.Value]...)
	}
	return in, nil
}

// validUnder reports whether c would still apply the same rules. So a stream outlives the rotation of
// its secret, but not the deletion of the secret or a change of the rule.
func (in *injection) validUnder(c *config) bool {
	current := c.rules.Match(in.name, in.method, in.path)
	for _, used := range in.rules {
		if _, ok := c.Secrets[used.Value]; !ok || !slices.ContainsFunc(current, func(r netpolicy.Rule) bool { return r.Value == used.Value }) {
			return false
		}
	}
	return true
}

// indexRules hashes and parses the rules once, instead of for each request.
func (c *config) indexRules() {
	c.rules, c.secretNames = slices.Clone(c.Policy.Inject), map[string][]string{}
	for i, r := range c.Policy.Inject {
		key := r.Key()
		c.rules[i].Value, c.secretNames[key] = key, r.Secrets()
	}
}
