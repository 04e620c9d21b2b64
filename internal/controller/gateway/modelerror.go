package gateway

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// maxAttempts is how many requests may fail in a row before the gateway tells the agent to stop.
	// Some agents would otherwise retry forever.
	maxAttempts = 6
	// maxFirstAttempts replaces it for connections to a model that has never responded, whose URL is
	// probably wrong.
	maxFirstAttempts = 3

	maxRetryAfter = 60 // seconds
	maxErrorBody  = 64 << 10
	maxQuote      = 500 // bytes of a model's own message in a run's error

	// A short key is a placeholder such as "none". Redacting it would corrupt the model's output.
	minKeyInOutput = 12
	minKeyInError  = 4
)

func (c *modelCall) connectError(err error) error {
	if errors.Is(err, errSilent) {
		return fault.Wrap(fault.ModelTimeout, err, "%s", c.what())
	}
	// The transport quotes a malformed response.
	if text := string(newRedactor(c.model.GetKey(), minKeyInOutput).redact([]byte(err.Error()))); text != err.Error() {
		err = errors.New(text)
	}
	return connectError(err, fault.ModelUnavailable, c.what())
}

// attemptFailed records a failed request, and reports whether limit attempts have failed in a row.
// A failure that the agent may retry is shown on the run. If the agent retries beyond the limit, as
// some do whatever the status, the run is ended.
func (g *Gateway) attemptFailed(c *modelCall, err error, limit int) bool {
	attempts := g.failed(c.request, c.start, err)
	switch {
	case attempts == 0, !isModelFailure(err), !fault.Of(err).Class.Retry:
	case attempts > limit:
		g.failRun(c.exec, err)
	default:
		g.warnRun(c.exec, err)
	}
	return attempts >= limit
}

// modelFailed records a request that got no response, and reports it to the agent.
func (g *Gateway) modelFailed(c *modelCall, err error) error {
	limit := maxAttempts
	if !c.exec.modelServed.Load() {
		limit = maxFirstAttempts
	}
	if !g.attemptFailed(c, err, limit) && fault.Of(err) != fault.ModelTimeout {
		return err
	}
	// 400 is the status that agents are least likely to retry.
	writeModelError(c.w, c.rest, http.StatusBadRequest, err)
	return nil
}

// modelRejected records an error response and passes it on, because agents act on its details,
// for example by compacting a prompt that is too long.
func (g *Gateway) modelRejected(c *modelCall, resp *http.Response) error {
	status := resp.StatusCode
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody))
	if err != nil || len(body) == maxErrorBody || status == http.StatusUnauthorized || status < 400 {
		body = nil // a cut body or a 401 may have a part of the key, which redaction would miss
	}
	body = newRedactor(c.model.GetKey(), minKeyInError).redact(body)

	code := fault.ModelRejected
	switch {
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		code = fault.ModelAuthFailed
	case status == http.StatusTooManyRequests, status == http.StatusPaymentRequired:
		code = fault.ModelRateLimited
	case status >= 500, status == http.StatusRequestTimeout:
		code = fault.ModelUnavailable
	}
	failure := fault.New(code, "%s: HTTP %d%s", c.what(), status, quoteError(body))
	if g.attemptFailed(c, failure, maxAttempts) && code.Class.Retry || status < 400 {
		writeModelError(c.w, c.rest, http.StatusBadRequest, failure)
		return nil
	}
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && seconds >= 0 {
		c.w.Header().Set("Retry-After", strconv.Itoa(min(seconds, maxRetryAfter)))
	}
	if len(body) == 0 {
		writeJSON(c.w, status, modelErrorBody(c.rest, status, failure))
		return nil
	}
	c.writeHeader(resp)
	_, _ = c.w.Write(body) // fails only if the client is gone
	return nil
}

// quoteError returns the message of an error response, quoted and after a colon, or "".
func quoteError(body []byte) string {
	var e event
	_ = json.Unmarshal(body, &e) // a body that is not JSON has no message
	if e.Error == nil || e.Error.Message == "" {
		return ""
	}
	return ": " + strconv.Quote(fault.Clip(e.Error.Message, maxQuote))
}

func writeModelError(w http.ResponseWriter, path string, status int, err error) {
	if status < 500 && status != http.StatusTooManyRequests {
		w.Header().Set("X-Should-Retry", "false")
	}
	writeError(w, status, err, modelErrorBody(path, status, err))
}

// modelErrorBody returns err in the error format of the path's protocol.
func modelErrorBody(path string, status int, err error) any {
	kind := cmp.Or(map[int]string{
		http.StatusUnauthorized:    "authentication_error",
		http.StatusPaymentRequired: "billing_error",
		http.StatusForbidden:       "permission_error",
		http.StatusNotFound:        "not_found_error",
		http.StatusTooManyRequests: "rate_limit_error",
	}[status], "invalid_request_error")
	if status >= 500 {
		kind = "api_error"
	}
	d := fault.Describe(err)
	body := map[string]any{"error": map[string]string{"type": kind, "code": d.Code, "message": d.Message}}
	if strings.HasPrefix(path, pathMessages) {
		body["type"] = "error"
	}
	return body
}

// redactor holds the forms in which a server may echo a key.
type redactor [][]byte

// newRedactor returns a redactor for key, which does nothing if key is shorter than minLength.
func newRedactor(key string, minLength int) redactor {
	if len(key) < minLength {
		return nil
	}
	quoted, _ := json.Marshal(key) // a string always marshals
	r := redactor{[]byte(key)}
	for _, form := range []string{
		string(quoted[1 : len(quoted)-1]),
		strings.ReplaceAll(key, "/", `\/`),
		url.QueryEscape(key),
		base64.RawStdEncoding.EncodeToString([]byte(key)),
	} {
		if form != key {
			r = append(r, []byte(form))
		}
	}
	return r
}

func (r redactor) redact(text []byte) []byte {
	for _, form := range r {
		if bytes.Contains(text, form) {
			text = bytes.ReplaceAll(text, form, []byte("[redacted]"))
		}
	}
	return text
}
