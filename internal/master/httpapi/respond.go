package httpapi

import (
	"cmp"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
)

// MaxBodyBytes bounds an ordinary request body.
const MaxBodyBytes = 1 << 20

// maxStoredError bounds an error message that is stored in a row.
const maxStoredError = 4096

// RequestID returns the ID that the middleware gave the request.
func RequestID(r *http.Request) string { return logs.RequestID(r.Context()) }

// ResponseID returns the request ID given in the body, or else a generated one.
func ResponseID(r *http.Request, given string) string {
	if known := cmp.Or(given, RequestID(r)); known != "" {
		return known
	}
	return id.New("req-")
}

// Clip shortens an error message to the length that a row stores.
func Clip(s string) string { return fault.Clip(s, maxStoredError) }

// Timestamp formats a time for a response.
func Timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// OptionalTimestamp is Timestamp, but empty for the zero time.
func OptionalTimestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return Timestamp(t)
}
