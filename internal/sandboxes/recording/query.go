package recording

import (
	"crypto/sha256"
	"encoding/base64"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// A recording is made to be shared, and a query may hold a token. An index therefore has a digest in place of each
// parameter, both in its keys and in the URLs of response headers. A program that follows such a URL in a replay sends the
// digests, which find the entry as the parameters would.

const digestPrefix = "paddock-"

var (
	digestForm = lazyregexp.New(`^` + digestPrefix + `[A-Za-z0-9_-]{22}$`)
	// queryInList finds the queries of a header whose URLs stand in angle brackets or quotes.
	queryInList = regexp.MustCompile(`\?[^>"]*`)
)

// Digests maps the digests of parameters to the parameters.
type Digests map[string]string

// Conceal returns a URL, or the path and query of one, with a digest for each parameter. It adds them to d, which may be nil.
func (d Digests) Conceal(url string) string {
	return replaceParameters(url, func(parameter string) string {
		if parameter == "" || digestForm.MatchString(parameter) {
			return parameter
		}
		sum := sha256.Sum256([]byte(asSent(parameter)))
		digest := digestPrefix + base64.RawURLEncoding.EncodeToString(sum[:16])
		if d != nil {
			d[digest] = parameter
		}
		return digest
	})
}

// asSent returns a parameter of a response header as a program would send it.
func asSent(parameter string) string { return strings.ReplaceAll(Escape(parameter), " ", "%20") }

// Reveal undoes Conceal for the digests that d has.
func (d Digests) Reveal(url string) string {
	return replaceParameters(url, func(digest string) string {
		if parameter, known := d[digest]; known {
			return parameter
		}
		return digest
	})
}

// HasDigests reports whether a URL has a parameter that Conceal has replaced.
func HasDigests(url string) bool {
	_, query, _ := strings.Cut(url, "?")
	return slices.ContainsFunc(strings.Split(query, "&"), digestForm.MatchString)
}

func replaceParameters(url string, replace func(string) string) string {
	url, fragment, hasFragment := strings.Cut(url, "#")
	if path, query, found := strings.Cut(url, "?"); found {
		url = path + "?" + replaceEach(query, replace)
	}
	if hasFragment { // OAuth puts tokens there.
		url += "#" + replaceEach(fragment, replace)
	}
	return url
}

func replaceEach(query string, replace func(string) string) string {
	parameters := strings.Split(query, "&")
	for i, parameter := range parameters {
		parameters[i] = replace(parameter)
	}
	return strings.Join(parameters, "&")
}

// WithURLs returns e with the URLs in its headers replaced, as by Digests.Conceal or Digests.Reveal.
func (e Entry) WithURLs(replace func(url string) string) Entry {
	header := make(map[string]string, len(e.Header))
	for name, value := range e.Header {
		switch name {
		case "Location":
			value = replace(value)
		case "Link", "Www-Authenticate":
			value = queryInList.ReplaceAllStringFunc(value, replace)
		}
		header[name] = value
	}
	e.Header = header
	return e
}

// Concealed returns the key as an index has it. The indexes of 0.6.0 have the parameters themselves.
func (k Key) Concealed() Key {
	k.URL = Digests(nil).Conceal(k.URL)
	return k
}
