package sso

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// unavailable logs the cause. An anonymous caller learns only which setting it concerns.
func (rp *RelyingParty) unavailable(ctx context.Context, operation string, cause error) error {
	text := fault.Clip(cause.Error(), 1000)
	e := &fault.Error{Code: fault.SSOUnavailable, Message: "cannot " + operation}
	if rp.forOperator {
		e.Cause, e.Remedy = clipped{text, cause}, "check sso.issuer, and that the master can reach the provider"
	} else {
		rp.log.WarnContext(ctx, "single sign-on failed", slog.String("operation", operation), slog.String("error", text))
	}
	if _, ok := errors.AsType[*oidc.IssuerMismatchError](cause); ok {
		e.Remedy = "the provider names another issuer; sso.issuer must equal it, including a trailing slash"
	} else if _, ok := errors.AsType[*tls.CertificateVerificationError](cause); ok {
		e.Remedy = "the master does not trust the provider's certificate; a private CA belongs in outbound.ca_file or sso.ca_file"
	} else if refusal, ok := errors.AsType[*proxywire.Refusal](cause); ok {
		e.Remedy = refusal.Error() + "; it must let the master reach the provider"
	}
	return e
}

// clipped is an error with a shorter text.
type clipped struct {
	text  string
	cause error
}

func (c clipped) Error() string { return c.text }
func (c clipped) Unwrap() error { return c.cause }

// clientErrors are the codes with which a provider refuses a client, or a grant for it.
var clientErrors = []string{"invalid_client", "unauthorized_client", "unsupported_grant_type"}

// oauthError is an error response of the provider.
type oauthError struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (e *oauthError) Error() string { return fmt.Sprintf("%.64s (%.300s)", e.Code, e.Description) }

func (e *oauthError) asFault(as registration) error {
	f := &fault.Error{Code: fault.SSORejected, Message: "the identity provider denied the login", Cause: e}
	switch {
	case slices.Contains(clientErrors, e.Code), as.device && e.Code == "invalid_request": // some providers' code for a grant that is not allowed
		f.Message, f.Remedy = "the identity provider refused Paddock's client", "the operator must check "+as.settings+", and the grants that the provider allows that client"
		if as.device {
			f.Message += " for the device grant"
			f.Remedy += "; use `paddock login --browser`, or another client in sso.device_client_id"
		}
	case e.Code == "invalid_scope":
		f.Remedy = "the operator must remove from sso.scopes what the provider does not offer"
	}
	return f
}

// deniedWith reports whether err is an error response with one of the codes.
func deniedWith(err error, codes ...string) bool {
	denial, ok := errors.AsType[*oauthError](err)
	return ok && slices.Contains(codes, denial.Code)
}
