package proxy

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/roleapi"
)

// trafficTokenHeaders may carry the traffic token of a sandbox that is not public.
var trafficTokenHeaders = []string{"E2b-Traffic-Access-Token", "Cube-Traffic-Access-Token"}

// admits reports whether a request may be forwarded to a port. The guest's port admits all requests because
// the guest checks its own token.
func admits(route roleapi.Route, r *http.Request, port int) bool {
	return port == guestPort || authorized(route, r, port)
}

// authorized reports whether the sandbox is public or the request has a token for
// that port. Only such a request wakes a sandbox or counts as its use.
func authorized(route roleapi.Route, r *http.Request, port int) bool {
	return route.TokenSHA256 == "" || hasToken(r, route.TokenSHA256, trafficTokenHeaders...) ||
		port == guestPort && hasToken(r, route.AccessSHA256, headerGuestToken)
}

// guestRefuses reports whether a request to the guest's port lacks the guest's token. Only the guest can check a signature.
func guestRefuses(route roleapi.Route, r *http.Request, port int) bool {
	if port != guestPort || route.AccessSHA256 == "" || hasToken(r, route.AccessSHA256, headerGuestToken) {
		return false
	}
	switch r.Method + " " + r.URL.Path {
	case "GET /health", "HEAD /health":
		return false
	case "GET /files", "HEAD /files", "POST /files":
		q := r.URL.Query()
		until, err := strconv.ParseInt(q.Get("signature_expiration"), 10, 64)
		return q.Get("signature") == "" || err == nil && until < time.Now().Unix()
	}
	return true
}

// hasAnyToken reports whether the request has one of the sandbox's tokens.
func hasAnyToken(route roleapi.Route, r *http.Request) bool {
	return hasToken(r, route.AccessSHA256, headerGuestToken) || hasToken(r, route.TokenSHA256, trafficTokenHeaders...)
}

func hasToken(r *http.Request, sha256Hex string, headers ...string) bool {
	for _, name := range headers {
		for _, given := range r.Header.Values(name) {
			sum := sha256.Sum256([]byte(given))
			if subtle.ConstantTimeCompare([]byte(hex.EncodeToString(sum[:])), []byte(sha256Hex)) == 1 {
				return true
			}
		}
	}
	return false
}

// isPreflight reports whether r is a CORS preflight request, which never carries a token.
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}

// preflight allows the requested method and headers, including the token. It reveals nothing about the
// sandbox.
func preflight(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Access-Control-Allow-Methods", r.Header.Get("Access-Control-Request-Method"))
	if requested := r.Header.Get("Access-Control-Request-Headers"); requested != "" {
		h.Set("Access-Control-Allow-Headers", requested)
	}
	h.Add("Vary", "Access-Control-Request-Method, Access-Control-Request-Headers")
	w.WriteHeader(http.StatusNoContent)
}

var errRotated = errors.New("the sandbox's tokens were rotated")

// tokensOf returns a string that changes when the sandbox's tokens do. It is empty for a public port.
func tokensOf(route roleapi.Route, port int) string {
	if port != guestPort && route.TokenSHA256 == "" {
		return ""
	}
	return route.AccessSHA256 + route.TokenSHA256
}
