// Package httpapi holds what the master's HTTP handlers share: the route type,
// authentication schemes, pagination and response helpers.
package httpapi

import (
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// The authentication schemes of routes, as named in the OpenAPI document. A route without one is
// public.
const (
	AuthAPIKey        = "apiKey"
	AuthRoleToken     = "roleToken"
	AuthJobToken      = "jobToken"
	AuthHostToken     = "hostToken"
	AuthArtifactToken = "artifactToken" // checked by the template center
)

// Route is one operation of the API: its OpenAPI description and its handler.
type Route struct {
	openapi.Operation
	Handler http.HandlerFunc
	Mode    Mode
	Access  Access
}

// Access is the least that a caller needs for a route. The zero value admits only operators.
type Access int

// The access levels of routes. Read and Write also need the tenant's grant for sandboxes. The levels
// from RoleToken on take another credential than an API key, or none.
const (
	Operator Access = iota // operator keys
	Write                  // also member keys
	Read                   // also read-only keys; the handler withholds tokens and signed links from them
	AnyKey                 // every valid key, whatever its tenant's grants
	RoleToken
	JobToken
	HostToken
	ArtifactToken
	Public
)

var schemes = [...]string{
	Operator: AuthAPIKey, Write: AuthAPIKey, Read: AuthAPIKey, AnyKey: AuthAPIKey,
	RoleToken: AuthRoleToken, JobToken: AuthJobToken, HostToken: AuthHostToken, ArtifactToken: AuthArtifactToken, Public: "",
}

// Route returns a route with this access level.
func (a Access) Route(method, path, summary string, h Handler, params ...openapi.Param) Route {
	op := openapi.Operation{Method: method, Path: path, Summary: summary, Params: params, In: h.In, Out: h.Out, Status: h.Status, Security: schemes[a]}
	return Route{Operation: op, Handler: h.Serve, Mode: h.Mode, Access: a}
}

// Tagged puts routes into one section of the OpenAPI document.
func Tagged(tag string, routes ...Route) []Route {
	for i := range routes {
		routes[i].Tag = tag
	}
	return routes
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
	LimitParam  = openapi.Param{Name: "limit", Description: "page size, 1 to 1000; the default is 100", Type: "integer"}
	CursorParam = Query("cursor", "the value of next_cursor from the previous page")
)

// NextParam is the cursor of the lists whose responses call it next.
var NextParam = Query("cursor", "the value of next from the previous page")

// TenantParam narrows a list that an operator key gets for all tenants.
var TenantParam = Query("tenant", "filter by tenant name or ID")

// OwnParam narrows such a list to the tenant in which the caller's names are looked up.
var OwnParam = openapi.Param{Name: "own", Description: "true: filter by the key's own tenant", Type: "boolean"}

// Query describes an optional query parameter.
func Query(name, description string) openapi.Param {
	return openapi.Param{Name: name, Description: description}
}

// Integer is Query for a number.
func Integer(name, description string) openapi.Param {
	return openapi.Param{Name: name, Description: description, Type: "integer"}
}

// Boolean is Query for true or false.
func Boolean(name, description string) openapi.Param {
	return openapi.Param{Name: name, Description: description, Type: "boolean"}
}

// Required describes a required query parameter.
func Required(name string) openapi.Param { return openapi.Param{Name: name, Required: true} }

// SnapshotParam is the parameter of a route that reads one snapshot.
var SnapshotParam = openapi.Param{Name: "snapshot_id", Required: true, Description: "the snapshot's ID or name"}

// EnableFullDuplex lets a handler respond while it still reads the request. Even a rejection must
// not wait for the end of interactive input.
func EnableFullDuplex(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if kind := r.Header.Get("Content-Type"); kind == roleapi.ContentExecInput || kind == roleapi.ContentForward {
			if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
				serve.WriteError(w, r, fault.Wrap(fault.InvalidInput, err, "streaming input requires HTTP/1.1"))
				return
			}
			// Unread input must never be parsed as the next request.
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}
