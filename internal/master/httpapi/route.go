// Package httpapi holds what the master's HTTP handlers share: the route type,
// authentication schemes, paging and response helpers.
package httpapi

import (
	"net/http"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// Who may call a route: the names of the schemes of the document. A route
// without one is open to anybody.
const (
	AuthAPIKey        = "apiKey"
	AuthRoleToken     = "roleToken"
	AuthJobToken      = "jobToken"
	AuthHostToken     = "hostToken"
	AuthArtifactToken = "artifactToken" // checked by the template centre
)

// Route is one operation of the API: its OpenAPI description and its handler. After
// adding one, run `UPDATE=1 go test ./internal/master`.
type Route struct {
	openapi.Operation
	Handler http.HandlerFunc
	Mode    Mode
}

// Mode is how a route is served.
type Mode int

// The modes of routes.
const (
	Direct     Mode = iota // by the master
	FullDuplex             // by the master, which responds while the request body is still open
	Proxied                // by the template center
)

// The paging parameters that ParsePage reads.
var (
	LimitParam  = openapi.Param{Name: "limit", What: "rows of a page: 1 to 1000, 100 when absent", Type: "integer"}
	CursorParam = Query("cursor", "next_cursor of the page before")
)

// Query describes an optional query parameter.
func Query(name, description string) openapi.Param {
	return openapi.Param{Name: name, What: description}
}

// Required describes a required query parameter.
func Required(name string) openapi.Param { return openapi.Param{Name: name, Required: true} }

// EnableFullDuplex lets a handler answer while it still reads: also a refusal must not
// wait for the end of an input that a person types.
func EnableFullDuplex(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if kind := r.Header.Get("Content-Type"); kind == cubeapi.ContentExecInput || kind == cubeapi.ContentForward {
			if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
				serve.WriteError(w, r, fault.Wrap(fault.InvalidInput, err, "input beside the output: use HTTP/1.1"))
				return
			}
			// What is left of the input must never be read as a next request.
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}
