package sso

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

const maxResponseBytes = 1 << 20

// provider is the identity provider as one request found it. Logins are rare, so nothing is cached,
// and a signing key stops being trusted as soon as the provider withdraws it.
type provider struct {
	*oidc.Provider
	secretInBody bool
}

func (rp *RelyingParty) discover(ctx context.Context) (provider, error) {
	p, err := oidc.NewProvider(oidc.ClientContext(ctx, rp.client), rp.config.Issuer)
	var metadata struct {
		Keys        string   `json:"jwks_uri"`
		AuthMethods []string `json:"token_endpoint_auth_methods_supported"`
	}
	if err == nil {
		err = p.Claims(&metadata)
	}
	if err != nil {
		return provider{}, rp.unavailable(ctx, "read the identity provider's configuration", err)
	}
	e := p.Endpoint()
	for _, u := range []string{e.AuthURL, e.TokenURL, e.DeviceAuthURL, p.UserInfoEndpoint(), metadata.Keys} {
		if u != "" && !config.IsSecureURL(u) {
			return provider{}, rp.unavailable(ctx, "use the identity provider's configuration", fmt.Errorf("%q is not an https:// URL", u))
		}
	}
	return provider{p, slices.Contains(metadata.AuthMethods, "client_secret_post") && !slices.Contains(metadata.AuthMethods, "client_secret_basic")}, nil
}

// unavailable logs the cause and omits it from the fault, because the caller is anonymous.
func (rp *RelyingParty) unavailable(ctx context.Context, operation string, cause error) error {
	rp.log.WarnContext(ctx, "single sign-on failed", slog.String("operation", operation), slog.String("error", fault.Clip(cause.Error(), 1000)))
	return fault.New(fault.SSOUnavailable, "cannot %s", operation)
}

// oauthError is an error response of the provider.
type oauthError struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (e *oauthError) Error() string { return fmt.Sprintf("%.64s (%.300s)", e.Code, e.Description) }

// post sends a form with the client's credentials. Package oauth2 can neither authenticate the start
// of a device grant nor poll only once.
func (rp *RelyingParty) post(ctx context.Context, p provider, endpoint string, form url.Values, out any) error {
	const operation = "call the identity provider"
	secret := rp.config.ClientSecret.Reveal()
	if secret == "" || p.secretInBody {
		form.Set("client_id", rp.config.ClientID)
	}
	if secret != "" && p.secretInBody {
		form.Set("client_secret", secret)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return rp.unavailable(ctx, operation, err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	if secret != "" && !p.secretInBody {
		req.SetBasicAuth(url.QueryEscape(rp.config.ClientID), url.QueryEscape(secret))
	}
	resp, err := rp.client.Do(req)
	if err != nil {
		return rp.unavailable(ctx, operation, err)
	}
	defer resp.Body.Close()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes))
	if resp.StatusCode != http.StatusOK {
		var denial oauthError
		if resp.StatusCode < http.StatusInternalServerError && body.Decode(&denial) == nil && denial.Code != "" {
			return fault.Wrap(fault.SSORejected, &denial, "the identity provider denied the login")
		}
		return rp.unavailable(ctx, operation, errors.New(resp.Status))
	}
	if err := body.Decode(out); err != nil {
		return rp.unavailable(ctx, operation, err)
	}
	return nil
}
