package netpolicy

import (
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// Domain is a name in an egress policy, in lower case and without a final dot:
// example.com for that name alone, or *.example.com for all names below it at
// any depth, but not example.com itself.
type Domain string

const maxDomain = 253 // characters, by RFC 1035

// domainName has a last label that begins with a letter, so that a mistyped
// address is not taken for a name.
var domainName = lazyregexp.New(`^(\*\.)?([A-Za-z0-9_-]{1,63}\.)*[A-Za-z][A-Za-z0-9_-]{0,62}$`)

// ParseDomain reads a name or wildcard in any case, with or without a final
// dot. International names must be in their xn-- form.
func ParseDomain(s string) (d Domain, ok bool) {
	s = strings.TrimSuffix(s, ".")
	if len(s) > maxDomain || !domainName.MatchString(s) {
		return "", false
	}
	return Domain(strings.ToLower(s)), true
}

// Wildcard reports whether d stands for the names below a domain.
func (d Domain) Wildcard() bool { return strings.HasPrefix(string(d), "*.") }

// In reports whether one of the patterns matches d.
func (d Domain) In(patterns []Domain) bool { return d.bestMatch(patterns...) > 0 }

// bestMatch ranks the most specific of the patterns that match d, or returns 0 if none does. A wildcard
// ranks by its length, and below the name itself.
func (d Domain) bestMatch(patterns ...Domain) (rank int) {
	for _, p := range patterns {
		if p == d {
			return maxDomain + 1
		}
		if p.Wildcard() && strings.HasSuffix(string(d), string(p[1:])) {
			rank = max(rank, len(p))
		}
	}
	return rank
}
