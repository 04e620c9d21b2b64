package httpapi

import (
	"fmt"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// MaxBodyBytes bounds an ordinary request body.
const MaxBodyBytes = 1 << 20

// maxWords bounds the words of a failure that a row keeps.
const maxWords = 4096

// UnknownFieldWarnings tell of what in a request has no effect.
func UnknownFieldWarnings(unknown []string) (list []string) {
	for _, f := range unknown {
		list = append(list, fmt.Sprintf("unknown field %q was ignored", f))
	}
	return list
}

// RequestID returns the ID that the middleware gave the request.
func RequestID(r *http.Request) string { return logs.RequestID(r.Context()) }

// ResponseID takes the request id that a body carries, or makes one.
func ResponseID(r *http.Request, given string) string {
	if given != "" {
		return given
	}
	if own := RequestID(r); own != "" {
		return own
	}
	return id.New("req-")
}

// Respond sends an envelope and nothing else.
func Respond(w http.ResponseWriter, r *http.Request, id string, err error) {
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, cubeapi.OK(ResponseID(r, id)))
}

// Clip shortens an error message to the length that a row stores.
func Clip(s string) string { return fault.Clip(s, maxWords) }

// Timestamp formats a time for a response.
func Timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
