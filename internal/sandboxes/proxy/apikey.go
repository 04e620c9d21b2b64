package proxy

import (
	"context"
	"crypto/subtle"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// headerGuestToken carries the token that a sandbox's guest checks.
const headerGuestToken = "X-Access-Token"

// exchangeAPIKey replaces the API key of a request to the guest's port with the
// sandbox's token, so that the key never enters the sandbox. A request without a key
// is left for the guest to check, unless the guest has no token to check. The error is
// fault.Unauthenticated for a key that is wrong, or missing where it is required.
func (p *Proxy) exchangeAPIKey(r *http.Request, route roleapi.Route) error {
	key := takeAPIKey(r.Header)
	switch {
	case key == "" && route.GuestNeedsKey && r.URL.Path != "/health":
		return fault.New(fault.Unauthenticated, "sandbox %s", route.SandboxID)
	case key == "", route.AccessSHA256 == "" && !route.GuestNeedsKey, hasToken(r, route.AccessSHA256, headerGuestToken):
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
	defer cancel()
	token, err := p.source.GuestToken(ctx, route.SandboxID, key)
	if err == nil && token != "" {
		r.Header.Set(headerGuestToken, token)
	}
	return err
}

// interpreterPort is the port of the code interpreter, which checks the guest's token.
const interpreterPort = 49999

// runsCodeWithAPIKey reports whether r calls the code interpreter as CubeSandbox's SDK does: with an API
// key, which always has this prefix, in place of the token.
func runsCodeWithAPIKey(r *http.Request, port int) bool {
	return port == interpreterPort && r.URL.Path == "/execute" && strings.HasPrefix(r.Header.Get(roleapi.HeaderAPIKey), "e2b_")
}

// takeAPIKey removes both forms of an API key from h and returns the key. Basic
// authorization stays: it names the user inside the sandbox.
func takeAPIKey(h http.Header) string {
	key := h.Get(roleapi.HeaderAPIKey)
	h.Del(roleapi.HeaderAPIKey)
	deleteValues(h, "Authorization", func(value string) bool {
		token, ok := bearer(value)
		if ok && key == "" {
			key = token
		}
		return ok
	})
	return key
}

// dropAPIKey removes this installation's API keys from a request to any port. Other
// values of the same headers belong to the user's application and stay.
func (p *Proxy) dropAPIKey(h http.Header) {
	isKey := func(value string) bool {
		return auth.IsIssuedKey(value) || value != "" && subtle.ConstantTimeCompare([]byte(value), []byte(p.apiKey.Reveal())) == 1
	}
	deleteValues(h, roleapi.HeaderAPIKey, isKey)
	deleteValues(h, "Authorization", func(value string) bool {
		token, ok := bearer(value)
		return ok && isKey(token)
	})
}

func bearer(authorization string) (token string, ok bool) {
	scheme, token, _ := strings.Cut(authorization, " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

func deleteValues(h http.Header, name string, match func(string) bool) {
	name = http.CanonicalHeaderKey(name)
	if h[name] = slices.DeleteFunc(h[name], match); len(h[name]) == 0 {
		delete(h, name)
	}
}
