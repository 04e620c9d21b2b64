package egressproxy

import (
	"net/url"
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

// conceal replaces the injected parameters in the fields of a response. Ordinary servers repeat a query
// in redirects and in links to further pages.
func (in *injection) conceal(fields []string) {
	for i, rule := range in.rules {
		name, value := rule.Parameter(), in.values[i]
		if name == "" || len(value) < minKeyBytes {
			continue
		}
		for _, spelling := range []string{escapeQuery(value), url.QueryEscape(value), value} {
			pair, dummy := name+"="+spelling, name+"=injected"
			for j, field := range fields {
				fields[j] = strings.ReplaceAll(strings.ReplaceAll(field, pair, dummy), escapeQuery(pair), escapeQuery(dummy))
			}
		}
	}
}
