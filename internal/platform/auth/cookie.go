package auth

import (
	"net/http"
	"slices"
	"strings"
)

// ConsoleCookiePrefix starts the name of the web console's session cookie.
const ConsoleCookiePrefix = "paddock_session_"

// DropConsoleCookie removes the console's session cookie from a request, and leaves other cookies
// as they are. Browsers send it to every port of the console's host.
func DropConsoleCookie(h http.Header) {
	var lines []string
	for _, line := range h.Values("Cookie") {
		kept := slices.DeleteFunc(strings.Split(line, ";"), func(pair string) bool { return strings.HasPrefix(strings.TrimSpace(pair), ConsoleCookiePrefix) })
		if len(kept) > 0 {
			lines = append(lines, strings.TrimSpace(strings.Join(kept, ";")))
		}
	}
	if h.Del("Cookie"); lines != nil {
		h["Cookie"] = lines
	}
}
