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
	// maxAttempts is how many requests may time out or break off in a row before the gateway tells the agent to stop.
	// Some agents would otherwise retry forever.
	maxAttempts = 6
	// maxFirstAttempts replaces it for connections to a model that has never responded, whose URL is
	// probably wrong.
	maxFirstAttempts = 3

	maxErrorBody = 64 << 10
	maxQuote     = 500 // bytes of a model's own message in a run's error

	// A short key is a placeholder such as "none". Redacting it would corrupt the model's output.
	minKeyInOutput = 12
	minKeyInError  = 4

	outdatedHint = "; if the agent or the template is from an earlier release, add the agent again and rebuild the template"
)

func (c *upstreamCall) connectError(err error) error {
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
	case attempts >= maxFirstAttempts && fault.Of(err) == fault.ModelAuthFailed: // Claude retries a wrong key for minutes
		g.failRun(c.exec, err)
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
	c.unanswered(err)
	limit := maxAttempts
	if !c.exec.modelServed.Load() {
		limit = maxFirstAttempts
	}
	if !g.attemptFailed(c, err, limit) && fault.Of(err) != fault.ModelTimeout {
		return err
	}
	c.stop(err)
	return nil
}

// stop reports err with the status that agents are least likely to retry.
func (c *modelCall) stop(err error) {
	c.unanswered(err)
	writeModelError(c.w, c.path, http.StatusBadRequest, err)
}

func (c *upstreamCall) eventError(message string) error {
	code := fault.ModelUnavailable
	if contextExceeded.MatchString(message) {
		code = fault.ModelContextExceeded
	}
	return fault.New(code, "%s: %q", c.what(), fault.Clip(message, maxQuote))
}

// rejection is an error response of a model.
type rejection struct {
	*http.Response
	body []byte // without the key; nil if it cannot be passed on
	err  error
}

// readRejection reads and closes an error response.
func (c *upstreamCall) readRejection(resp *http.Response) rejection {
	defer resp.Body.Close()
	status := resp.StatusCode
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody))
	if err != nil || len(body) == maxErrorBody || status == http.StatusUnauthorized || status < 400 {
		body = nil // a cut body or a 401 may have a part of the key, which redaction would miss
	}
	body = newRedactor(c.model.GetKey(), minKeyInError).redact(body)
	if list := []json.RawMessage(nil); json.Unmarshal(body, &list) == nil && len(list) > 0 { // Gemini's form
		body = list[0]
	}
	code, detail := fault.ModelRejected, quoteError(body)
	switch {
	case status == http.StatusUnauthorized, status == http.StatusForbidden, status == http.StatusBadRequest && bytes.Contains(body, []byte("API_KEY_INVALID")):
		code = fault.ModelAuthFailed
	case status == http.StatusTooManyRequests, status == http.StatusPaymentRequired:
		code = fault.ModelRateLimited
	case contextExceeded().Match(body): // some servers report it as their own failure
		code = fault.ModelContextExceeded
	case status >= 500, status == http.StatusRequestTimeout:
		code = fault.ModelUnavailable
	case protocols[c.path] == "gemini":
	case !strings.HasPrefix(c.path, apiPaths[c.model.GetApi()]):
		detail += "; the model's API is " + c.model.GetApi() + ", but the agent called " + strings.TrimPrefix(c.path, "v1")
		if c.path == pathChat {
			detail += outdatedHint
		}
	case bytes.Contains(body, []byte("thought_signature")):
		detail += outdatedHint
	}
	return rejection{resp, body, fault.New(code, "%s: HTTP %d%s", c.what(), status, detail)}
}

// transient reports whether waiting may help. It does not for an account without credit.
func (r rejection) transient() bool {
	return fault.Of(r.err).Class.Retry && r.StatusCode != http.StatusPaymentRequired && r.StatusCode != http.StatusNotImplemented &&
		r.Header.Get("X-Should-Retry") != "false" && !bytes.Contains(r.body, []byte(`"insufficient_quota"`))
}

// modelRejected records an error response that the gateway does not retry, and reports it to the agent.
func (g *Gateway) modelRejected(c *modelCall, r rejection) {
	if g.attemptFailed(c, r.err, 1); fault.Of(r.err).Class.Retry {
		c.stop(r.err)
		return
	}
	c.unanswered(r.err)
	g.watchContext(c, r.err)
	c.relayRejection(r)
}

// relayRejection passes an error response on, because agents act on its details, for example by
// compacting a prompt that is too long.
func (c *modelCall) relayRejection(r rejection) {
	switch {
	case r.StatusCode < 400:
		writeModelError(c.w, c.path, http.StatusBadRequest, r.err)
	case len(r.body) == 0:
		writeJSON(c.w, r.StatusCode, modelErrorBody(c.path, r.StatusCode, r.err))
	default:
		c.writeHeader(r.Response)
		_, _ = c.w.Write(r.body) // fails only if the client is gone
	}
}

// quoteError returns the message of an error response, quoted and after a colon, or "".
func quoteError(body []byte) string {
	var e map[string]any
	_ = json.Unmarshal(body, &e) // a body that is not JSON has no message
	message := cmp.Or(stringField(e["error"], "message"), stringField(e, "message"), stringField(e, "error"), stringField(e, "detail"))
	if message == "" {
		return ""
	}
	return ": " + strconv.Quote(fault.Clip(message, maxQuote))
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
	if geminiPath.MatchString(path) {
		return geminiErrorBody(status, d.Message)
	}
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
