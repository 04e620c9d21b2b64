package egressproxy

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// minKeyBytes keeps values such as v=2 from being concealed, which would damage other text.
const minKeyBytes = 8

func escapeQuery(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// setParameter leaves one parameter of that name in a request's path and query, in the place of the first.
// All others keep their spelling.
func setParameter(uri, name, value string) string {
	if uri == "*" {
		return uri
	}
	end := strings.IndexByte(uri+"#", '#')
	path, query, _ := strings.Cut(uri[:end], "?")
	var pairs []string
	unplaced := []string{name + "=" + escapeQuery(value)}
	for pair := range strings.SplitSeq(query, "&") {
		key, _, _ := strings.Cut(pair, "=")
		if key, _ = url.QueryUnescape(key); key == name { // a malformed key is another one
			pairs, unplaced = append(pairs, unplaced...), nil
		} else if query != "" {
			pairs = append(pairs, pair)
		}
	}
	return path + "?" + strings.Join(append(pairs, unplaced...), "&") + uri[end:]
}

// conceal replaces the values of the injected parameters in a field of a response. Ordinary servers
// repeat a query in redirects and in links to further pages.
func (in *injection) conceal(text string) string {
	for i, rule := range in.rules {
		if rule.Parameter() == "" || len(in.values[i]) < minKeyBytes {
			continue
		}
		var b strings.Builder
		for text != "" {
			if rest, ok := cutEncoded(text, in.values[i]); ok {
				b.WriteString("injected")
				text = rest
			} else {
				b.WriteByte(text[0])
				text = text[1:]
			}
		}
		text = b.String()
	}
	return text
}

// cutEncoded is strings.CutPrefix for a text in which each byte may be percent-encoded once or twice.
func cutEncoded(text, prefix string) (rest string, ok bool) {
	if prefix == "" || text == "" {
		return text, prefix == ""
	}
	matches := func(c byte) bool { return c == prefix[0] || c == '+' && prefix[0] == ' ' }
	for _, escape := range []string{"%25", "%"} {
		if digits, ok := strings.CutPrefix(text, escape); ok && len(digits) >= 2 {
			if c, err := strconv.ParseUint(digits[:2], 16, 8); err == nil && matches(byte(c)) {
				if rest, ok := cutEncoded(digits[2:], prefix[1:]); ok {
					return rest, true
				}
			}
		}
	}
	if !matches(text[0]) {
		return "", false
	}
	return cutEncoded(text[1:], prefix[1:])
}

func (in *injection) concealFields(f fields) fields {
	for i, line := range f {
		start := strings.IndexByte(line, ':') + 1
		if value := in.conceal(line[start:]); value != line[start:] {
			f[i] = line[:start] + value
		}
	}
	return f
}

func (in *injection) concealHeader(h http.Header) {
	for _, values := range h {
		for i, value := range values {
			values[i] = in.conceal(value)
		}
	}
}

// dropsBody reports whether a response redirects to a location with a key, which its body usually repeats.
func (in *injection) dropsBody(status int, locations []string) bool {
	return status/100 == 3 && slices.ContainsFunc(locations, func(l string) bool { return in.conceal(l) != l })
}

// concealingWriter conceals the headers of an HTTP/2 response, including the informational ones.
type concealingWriter struct {
	http.ResponseWriter
	injection *injection
}

func (w concealingWriter) WriteHeader(status int) {
	w.injection.concealHeader(w.Header())
	w.ResponseWriter.WriteHeader(status)
}

func (w concealingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
