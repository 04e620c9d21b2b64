package forge

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// permissions are what a token needs, in each forge's own terms.
var permissions = map[Kind]string{
	GitHub: "read access to Issues and Pull requests to read them, and write access to Contents and Pull requests to publish",
	GitLab: "the scope read_api to read issues, and the scope api with the Developer role to publish",
	Gitea:  "the scopes read:issue and read:repository to read issues, and write:repository to publish",
}

func (c *Client) connectError(what string, err error) error {
	if coded, ok := errors.AsType[*fault.Error](err); ok { // such as a forbidden address
		return &fault.Error{Code: coded.Code, Message: what + ": " + coded.Message, Remedy: coded.Remedy}
	}
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	switch {
	case errors.Is(err, context.Canceled):
		return fmt.Errorf("%s: %w", what, context.Canceled)
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.Is(err, http.ErrSchemeMismatch):
		return fault.New(fault.CertificateUntrusted, "%s: %s", what, c.quotable(err.Error()))
	case errors.As(err, new(*net.DNSError)): // its text names the operator's resolver
		return fault.New(fault.ForgeUnavailable, "%s: the host name does not resolve", what)
	}
	return fault.New(fault.ForgeUnavailable, "%s: %s", what, c.quotable(err.Error()))
}

func (c *Client) statusError(what string, resp response) error {
	reason := c.quotable(reasonOf(resp.body))
	e := &fault.Error{Message: strings.TrimSuffix(fmt.Sprintf("%s: HTTP %d: %s", what, resp.status, reason), ": ")}
	forbidden := resp.status == http.StatusForbidden
	limited := resp.header.Get("X-RateLimit-Remaining") == "0" || resp.header.Get("Retry-After") != "" || strings.Contains(reason, "rate limit")
	switch {
	case resp.status == http.StatusTooManyRequests, forbidden && limited:
		return RateLimited(e.Message, resp.header)
	case resp.status == http.StatusUnauthorized, forbidden && c.token == "":
		e.Code = fault.ForgeAuthFailed
	case forbidden:
		e.Code, e.Remedy = fault.ForgeForbidden, "store a token with `paddock credential add` that has "+permissions[c.kind]
	case resp.status == http.StatusNotFound, resp.status == http.StatusGone:
		if e.Code = fault.ForgeNotFound; c.token == "" {
			e.Remedy = "check the URL; a private repository also needs a token from `paddock credential add`"
		}
	case resp.status >= 500, resp.status == http.StatusRequestTimeout:
		e.Code = fault.ForgeUnavailable
	default:
		e.Code = fault.ForgeRejected
	}
	return e
}

// rateLimit is an error that ends after a known time.
type rateLimit struct {
	error
	wait time.Duration
}

func (r rateLimit) Unwrap() error { return r.error }

// RateLimited returns the error for a response that reports a rate limit.
func RateLimited(message string, h http.Header) error {
	wait := retryDelay(h, time.Now())
	return rateLimit{fault.New(fault.ForgeRateLimited, "%s; retry in %s, at %s", message, wait, time.Now().Add(wait).UTC().Format(time.RFC3339)), wait}
}

// RetryAfter returns how long the forge asked to wait before the request that failed with err is repeated, or 0.
func RetryAfter(err error) time.Duration {
	limit, _ := errors.AsType[rateLimit](err)
	return limit.wait
}

// retryDelay reads a rate limit's headers. A reset time counts from the forge's own clock.
func retryDelay(h http.Header, now time.Time) time.Duration {
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	seconds := int64(60) // GitHub's advice if no header applies
	reset, badReset := strconv.ParseInt(cmp.Or(h.Get("X-RateLimit-Reset"), h.Get("RateLimit-Reset")), 10, 64)
	if n, err := strconv.ParseInt(h.Get("Retry-After"), 10, 64); err == nil {
		seconds = n
	} else if at, err := http.ParseTime(h.Get("Retry-After")); err == nil {
		seconds = at.Unix() - now.Unix()
	} else if badReset == nil && cmp.Or(h.Get("X-RateLimit-Remaining"), h.Get("RateLimit-Remaining")) == "0" {
		seconds = reset - now.Unix()
	}
	return time.Duration(min(max(seconds, 1), 24*60*60)) * time.Second
}

// reasonOf returns the explanation in an error response of any of the forges.
func reasonOf(body []byte) string {
	var e struct {
		Message, Error, Errors any
		Description            any `json:"error_description"`
	}
	if len(body) > 64<<10 || json.Unmarshal(body, &e) != nil {
		return ""
	}
	return flatten([]any{e.Message, e.Error, e.Description, e.Errors})
}

func flatten(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case []any:
		var parts []string
		for _, item := range v {
			if part := flatten(item); part != "" {
				parts = append(parts, part)
			}
		}
		return strings.Join(parts, "; ")
	case map[string]any:
		switch {
		case v["message"] != nil:
			return flatten(v["message"])
		case v["field"] != nil:
			return flatten(v["field"]) + " " + flatten(v["code"])
		}
		return strings.TrimPrefix(fmt.Sprint(v), "map")
	}
	return ""
}

// quotable makes the forge's text fit for an error: one short line without the token.
func (c *Client) quotable(text string) string {
	text = oneLine(text)
	if token := oneLine(c.token); token != "" {
		text = strings.ReplaceAll(text, token, "[token]")
	}
	return fault.Clip(text, 400)
}
