package recording

import (
	"crypto/sha256"
	"encoding/base64"
	neturl "net/url"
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
	queryInList = lazyregexp.New(`\?[^>"\n]*`)
	// urlInText finds the URLs with a query in any other header, where a question mark can also be a word's end or a flag.
	urlInText = lazyregexp.New(`/[^\s<>"?]*\?[^\s<>"]*`)
	tokenRun  = lazyregexp.New(`[A-Za-z0-9]{6,}`)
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

// Tokens returns what may be a token in the queries of the URLs. Servers escape a URL in many ways when they repeat it,
// so these are its long runs of letters and digits.
func Tokens(urls ...string) (tokens []string) {
	for _, text := range urls {
		if at := strings.IndexAny(text, "?#"); at >= 0 {
			decoded, _ := neturl.QueryUnescape(text[at:]) // The query is also taken as it is.
			tokens = append(tokens, tokenRun().FindAllString(text[at:]+" "+decoded, -1)...)
		}
	}
	return tokens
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
		case "Location", "Content-Location":
			value = replace(value)
		case "Link", "Www-Authenticate":
			value = queryInList().ReplaceAllStringFunc(value, replace)
		default:
			value = urlInText().ReplaceAllStringFunc(value, replace)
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
