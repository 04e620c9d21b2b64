package e2b

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// errorBody is E2B's error. Several clients test Code instead of the HTTP status.
type errorBody struct {
	Code      int    `json:"code"`
	Message   string `json:"message"`
	ErrorCode string `json:"error_code,omitempty"` // E2B's code if it has one, else the fault code
}

// apiError is an error whose status, code or text E2B prescribes. Zero fields take the fault's.
type apiError struct {
	error
	status        int
	code, message string
}

func (e *apiError) Unwrap() error { return e.error }

func withStatus(status int, err error) error { return &apiError{error: err, status: status} }

func describe(err error) errorBody {
	code, detail := fault.Of(err), fault.Describe(err)
	body := errorBody{Code: code.HTTPStatus(), Message: detail.Message, ErrorCode: detail.Code}
	if code == fault.DeadlineExceeded {
		body.Code = http.StatusGatewayTimeout
	}
	if _, fromMaster := errors.AsType[*client.Error](err); fromMaster && code == fault.Unauthenticated {
		body.Message = "the API key is missing or invalid" // the master's message names its own route
	}
	if body.Code >= http.StatusTooManyRequests && detail.Remedy != "" {
		body.Message += " (" + detail.Remedy + ")"
	}
	if code == fault.WaitExpired || code == fault.QueueFull { // Harbor tries again for as long as it finds these words
		body.Message = "the maximum number of concurrent sandboxes is reached: " + body.Message
	}
	if e, ok := errors.AsType[*apiError](err); ok {
		body.Code = e.status
		body.ErrorCode = cmp.Or(e.code, body.ErrorCode)
		body.Message = cmp.Or(e.message, body.Message)
	}
	return body
}

func writeError(w http.ResponseWriter, r *http.Request, err error) {
	serve.RecordError(w, r, err)
	if errors.Is(err, fault.NoCapacity) || errors.Is(err, fault.TemplateCacheFull) {
		// The SDKs retry three times within a minute. Spread out, the retries can outlast another sandbox.
		w.Header().Set("Retry-After", "15")
	}
	if errors.Is(err, fault.WaitExpired) {
		// The SDKs would retry, and reach their own timeout in the second wait.
		w.Header().Set("Should-Retry", "false")
		w.Header().Del("Retry-After")
	}
	body := describe(err)
	serve.WriteJSON(w, body.Code, body)
}

// unrepeatable marks the failure of a call that creates something and has no idempotency key.
// Clients repeat 502 to 504 unless told otherwise, which is safe only if nothing was created.
func (c *call) unrepeatable(err error) error {
	if code := fault.Of(err); code.HTTPStatus() >= http.StatusInternalServerError {
		c.w.Header().Set("Should-Retry", strconv.FormatBool(code == fault.NoCapacity || code == fault.NoHost || code == fault.TemplateFetchFailed))
	}
	return err
}

// unsupported rejects a field of E2B's API that Paddock cannot honor.
func unsupported(field string) error {
	return fault.New(fault.Unsupported, "%s is not supported", field)
}
