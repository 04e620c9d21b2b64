package netpolicy

import (
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Covers reports whether name has a rule, so that its connections must be decrypted.
func (rs Rules) Covers(name Domain) bool { return rs.domainFor(name) != "" }

// domainFor returns the one domain whose rules apply to name: name itself, or else the longest wildcard.
func (rs Rules) domainFor(name Domain) (best string) {
	for _, r := range rs {
		if r.Domain == string(name) {
			return r.Domain
		}
		if len(r.Domain) > len(best) && name.In([]Domain{Domain(r.Domain)}) {
			best = r.Domain
		}
	}
	return best
}

// Match returns the rules that apply to a request, whose path is still percent-encoded. Of several
// rules for one header, the last wins. An empty method or path matches only rules that do not limit it.
func (rs Rules) Match(name Domain, method, path string) (matched Rules) {
	if Echoes(method) {
		return nil
	}
	domain := rs.domainFor(name)
	for _, r := range rs {
		if r.Domain == domain && (len(r.Methods) == 0 || slices.Contains(r.Methods, method)) && (len(r.Paths) == 0 || pathIn(path, r.Paths)) {
			matched = slices.DeleteFunc(matched, func(earlier Rule) bool {
				return strings.EqualFold(earlier.Header, r.Header) && earlier.Parameter() == r.Parameter()
			})
			matched = append(matched, r)
		}
	}
	return matched
}

// Echoes reports whether an HTTP method asks the server to return the request's headers.
func Echoes(method string) bool {
	return strings.EqualFold(method, "TRACE") || strings.EqualFold(method, "TRACK")
}

// pathIn compares the encoded path, because servers disagree on whether %2F separates segments.
func pathIn(path string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		prefix, open := strings.CutSuffix(p, "*")
		return path == p || open && strings.HasPrefix(path, prefix)
	}) && !mayTraverse(path)
}

// mayTraverse reports whether some server could find a dot segment in path. There are servers that
// decode twice, accept backslashes or overlong UTF-8, normalize Unicode, or drop path parameters.
func mayTraverse(path string) bool {
	decoded, err := url.PathUnescape(path)
	if err != nil || !utf8.ValidString(decoded) {
		return true
	}
	decoded = norm.NFKC.String(decoded)
	if strings.ContainsAny(decoded, `%\`) || strings.ContainsFunc(decoded, unicode.IsControl) {
		return true
	}
	for segment := range strings.SplitSeq(decoded, "/") {
		if end := strings.IndexAny(segment, ";?#"); end >= 0 {
			segment = segment[:end]
		}
		if strings.Trim(segment, ". +") == "" && strings.Contains(segment, ".") {
			return true
		}
	}
	return false
}
