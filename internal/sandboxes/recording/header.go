package recording

import (
	"cmp"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// connectionHeaders describe one connection, and not the answer that has crossed it.
var connectionHeaders = []string{"Alt-Svc", "Connection", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}

// credentialHeader matches the names under which servers and proxies hand out credentials.
var credentialHeader = lazyregexp.New(`(?i)^proxy-|cookie|credential|secret|password|session|jwt|(^|-)auth(entication|orization)?(-|$)|` +
	`token$|(access|api|bearer|csrf|id|private|refresh|security|subject|subscription|user|xsrf)-?(key|token)`)

// harmlessHeader matches the tokens that only say where a list continues, and a flag of CORS.
var harmlessHeader = lazyregexp.New(`(?i)(continuation|next|page|paging|sync)-?token$|^access-control-allow-credentials$`)

func keepsHeader(name string) bool {
	return httpguts.ValidHeaderFieldName(name) && name == http.CanonicalHeaderKey(name) &&
		!slices.Contains(connectionHeaders, name) && (!credentialHeader.MatchString(name) || harmlessHeader.MatchString(name))
}

// NewEntry returns the entry for a response, without its body.
func NewEntry(key Key, status int, header http.Header) Entry {
	e := Entry{Key: key, Status: status, Header: map[string]string{}}
	for name, values := range header {
		if keepsHeader(name) && !httpguts.HeaderValuesContainsToken(header["Connection"], name) {
			e.Header[name] = strings.Join(values, "\n")
		}
	}
	return e
}

// PartHeaders are the headers of a request that Key.Part has.
var PartHeaders = []string{"Range", "If-Range", "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"}

// NewKey returns the key of a request without a body.
func NewKey(method, url string, header http.Header) Key {
	value := func(name string) string { return Escape(strings.Join(header[name], ", ")) }
	var part []string
	for _, name := range PartHeaders {
		if len(header[name]) > 0 {
			part = append(part, name+": "+value(name))
		}
	}
	return Key{Method: method, URL: url, Accept: value("Accept"), Part: strings.Join(part, "; "), Protocol: value("Git-Protocol")}
}

// Whole reports whether the answer is the one that a GET without a range or a condition would have got.
func (e Entry) Whole() bool {
	partial := []int{http.StatusPartialContent, http.StatusNotModified, http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable}
	return e.Method == http.MethodGet && !slices.Contains(partial, e.Status)
}

// Suits rates the answer for a request with the given Accept header. It returns 0 if the server might
// have sent that request another format, and otherwise more for a better fit.
func (e Entry) Suits(accept string) float64 {
	const same, unvarying = 2, 0.0001 // above and below every weight in a header
	if cmp.Or(accept, "*/*") == cmp.Or(e.Accept, "*/*") {
		return same
	}
	mediaType, _, _ := mime.ParseMediaType(e.Header["Content-Type"]) // An answer without one is named by no header.
	for item := range strings.SplitSeq(accept, ",") {
		// A wildcard leaves the choice to the server, so only a type that is named counts.
		if named, parameters, err := mime.ParseMediaType(item); err == nil && named == mediaType {
			weight, _ := strconv.ParseFloat(cmp.Or(parameters["q"], "1"), 64) // An invalid one accepts nothing.
			return min(weight, 1)
		}
	}
	vary := strings.Split(e.Header["Vary"], "\n")
	if e.Recorder == "" || httpguts.HeaderValuesContainsToken(vary, "Accept") || httpguts.HeaderValuesContainsToken(vary, "*") {
		return 0
	}
	return unvarying
}
