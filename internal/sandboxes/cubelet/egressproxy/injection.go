package egressproxy

import (
	"iter"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// injection is what the rules add to one request.
type injection struct {
	name         netpolicy.Domain
	method, path string // empty if the server might take another from a header

	rules   netpolicy.Rules
	values  []string // of each rule's header or parameter
	secrets []string // names
}

// override is the part of a request that some servers take from a field instead.
type override int

const (
	overridesNothing override = iota
	overridesMethod
	overridesPath
	overridesHost
)

func overrideOf(field string) override {
	switch http.CanonicalHeaderKey(strings.ReplaceAll(field, "_", "-")) { // CGI treats both alike
	case "X-Http-Method-Override", "X-Http-Method", "X-Method-Override":
		return overridesMethod
	case "X-Original-Url", "X-Rewrite-Url":
		return overridesPath
	case "X-Forwarded-Host", "Forwarded":
		return overridesHost
	}
	return overridesNothing
}

// allowedInTrailer excludes the fields that the checks depend on, because some servers add a trailer to the header.
func allowedInTrailer(field string) bool {
	return httpguts.ValidTrailerHeader(field) && overrideOf(field) == overridesNothing
}

func (c *config) injectionFor(name netpolicy.Domain, method, path string, header iter.Seq2[string, string]) (injection, error) {
	if netpolicy.Echoes(method) {
		return injection{}, nil
	}
	in := injection{name: name, method: method, path: path}
	for field, value := range header {
		switch overrideOf(field) {
		case overridesMethod:
			if in.method = ""; netpolicy.Echoes(value) {
				return injection{}, nil
			}
		case overridesPath:
			in.path = ""
		}
	}
	in.rules = c.rules.Match(name, in.method, in.path)
	for _, rule := range in.rules {
		value, ok := c.Secrets[rule.Value]
		if !ok || !httpguts.ValidHeaderFieldValue(value) {
			return injection{}, errSecret
		}
		in.values, in.secrets = append(in.values, value), append(in.secrets, c.secretNames[rule.Value]...)
	}
	return in, nil
}

// excludes reports whether a field must be removed, because it could send a secret to another site of the server.
func (in *injection) excludes(field, value string) bool {
	return len(in.rules) > 0 && overrideOf(field) == overridesHost && (!strings.EqualFold(field, "Forwarded") || strings.Contains(strings.ToLower(value), "host"))
}

// sets reports whether a rule sets that header, or one that CGI treats alike.
func (in *injection) sets(field string) bool {
	return slices.ContainsFunc(in.rules, func(r netpolicy.Rule) bool {
		return strings.EqualFold(strings.ReplaceAll(r.Header, "_", "-"), strings.ReplaceAll(field, "_", "-"))
	})
}

// keepEndToEnd removes the rules' headers from Connection, which would make the server's own proxy drop them.
func (in *injection) keepEndToEnd(header *fields) {
	options := strings.FieldsFunc(strings.Join(header.values("Connection"), ","), func(r rune) bool { return !httpguts.IsTokenRune(r) })
	switch kept := slices.DeleteFunc(options, in.sets); len(kept) {
	case len(options):
	case 0:
		header.remove("Connection")
	default:
		header.set("Connection", strings.Join(kept, ","))
	}
}

// apply sets the rules' headers, and returns the path and query to send.
func (in *injection) apply(uri string, set func(field, value string)) string {
	for i, rule := range in.rules {
		if name := rule.Parameter(); name != "" {
			uri = setParameter(uri, name, in.values[i])
		} else {
			set(rule.Header, in.values[i])
		}
	}
	return uri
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
