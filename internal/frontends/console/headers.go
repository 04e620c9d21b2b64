package console

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// inertPolicy keeps a response from running or loading anything if a browser opens it as a page.
const inertPolicy = "sandbox; default-src 'none'; frame-ancestors 'none'"

// workerPolicy is for the application's scripts. A worker runs under the policy of its own script,
// and a browser may refuse to start one whose policy has the directive sandbox.
const workerPolicy = "default-src 'none'; frame-ancestors 'none'"

// pagePolicy is the content security policy of the application. xterm.js adds style elements, which
// get the nonce, and sets the style attribute of coloured cells.
func pagePolicy(nonce string) string {
	return "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-" + nonce + "'; style-src-attr 'unsafe-inline'; " +
		"img-src 'self' data: blob:; font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
}

// setCommonHeaders sets the strictest headers. Only the application's own files relax them.
func setCommonHeaders(h http.Header) {
	h.Set("Content-Security-Policy", inertPolicy)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, some browsers send "Origin: null" on writes
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Permissions-Policy", "camera=(), microphone=(), geolocation=()")
}

// checkOrigin prevents CSRF: it rejects a request from another origin's page. SameSite is not enough,
// because another port or a sibling domain is the same site, and may serve a sandbox. Browsers name
// the origin of every write and WebSocket, so those must have one.
func (c *Console) checkOrigin(r *http.Request) error {
	origin, site := r.Header.Get("Origin"), r.Header.Get("Sec-Fetch-Site")
	read := (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.Header.Get("Upgrade") == ""
	if (site == "" || site == "same-origin" || site == "none") && (origin == "" && read || c.isOwnOrigin(r, origin)) {
		return nil
	}
	return &fault.Error{
		Code: fault.PermissionDenied, Message: "the request does not come from the console's origin",
		Cause:  fmt.Errorf("it has the origin %.100q and the host %.100q", origin, r.Host),
		Remedy: "behind a reverse proxy, pass the Host header on or set console.url; programs call the API outside /ui/ with a key",
	}
}

func (c *Console) isOwnOrigin(r *http.Request, origin string) bool {
	u, err := url.Parse(origin)
	if err != nil || u.Host == "" {
		return false
	}
	if public, err := url.Parse(c.Config.URL); err == nil && strings.EqualFold(hostOf(public), u.Host) {
		return public.Scheme == u.Scheme
	}
	// A reverse proxy may have ended TLS, so https is accepted on a plain connection.
	return strings.EqualFold(u.Host, r.Host) && (u.Scheme == "https" || u.Scheme == "http" && !overTLS(r))
}

// hostOf returns the host of u as a browser writes it in Origin, without a default port.
func hostOf(u *url.URL) string {
	if u.Scheme == "https" {
		return strings.TrimSuffix(u.Host, ":443")
	}
	return strings.TrimSuffix(u.Host, ":80")
}

// overTLS reports whether the browser's connection is encrypted. Its result only ever makes the
// console stricter, so the headers need not be trusted.
func overTLS(r *http.Request) bool {
	return r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" || strings.HasPrefix(r.Header.Get("Origin"), "https://")
}
