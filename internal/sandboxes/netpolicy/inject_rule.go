package netpolicy

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// Rule is a normalized injection rule as a host has it. Its value has only placeholders; the master
// delivers the result separately.
type Rule client.InjectRule

// Rules are a sandbox's injection rules. Of two that set the same header, the later one wins.
type Rules []Rule

// Key identifies the rule's value in a delivery. It covers the whole rule, so that a value is never
// used with another one.
func (r Rule) Key() string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(r.Scope()+r.Value)))
}

// Scope identifies the requests and the header that the rule applies to. Stored ciphertexts depend on it.
func (r Rule) Scope() string {
	return fmt.Sprintf("%q %q %q %q", r.Domain, r.Header, r.Methods, r.Paths)
}

// Secrets returns the names of the secrets in the rule's value.
func (r Rule) Secrets() []string { return SecretNames(client.InjectRule(r)) }

// Parameter returns the name of the query parameter that the rule sets, or "" if it sets a header.
func (r Rule) Parameter() string {
	if name, ok := strings.CutPrefix(r.Header, "?"); ok {
		return name
	}
	return ""
}
