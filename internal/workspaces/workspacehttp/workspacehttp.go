// Package workspacehttp is the public HTTP API of Workspaces.
//
// It authenticates a request, translates it into one call to cloud.DoRequest, and converts the response to
// its own wire types. One table defines both the routes and the OpenAPI document. The package must not
// contain domain rules, serialize stored records directly, or reveal a control session to anyone but its
// holder.
package workspacehttp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"uuid"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Options configure the API.
type Options struct {
	Store *cloud.Store
	Auth  config.Auth
	API   config.WorkspaceAPI
	Log   *slog.Logger // nil: no logging

	Streams   StreamOptions
	TestModel ModelTester
	// ForgeTransport returns a new transport for the forges that users name.
	ForgeTransport func() (http.RoundTripper, error)
}

// Mount adds /api/v1 and /openapi.yaml to mux, which must be served behind a
// serve.Middleware, and creates the operator's tenant if it is missing.
// It returns fault.BadConfig if credentials cannot be loaded.
func Mount(ctx context.Context, mux *http.ServeMux, o Options) error {
	auth, err := newAuthenticator(o.Store, o.Auth, o.API)
	if err != nil {
		return err
	}
	auth.useKeySets(o.API.JWT, o.Log)
	if err := ensureTenant(ctx, o); err != nil {
		return fmt.Errorf("create workspace_api.tenant for workspace_api.user: %w", err)
	}
	methods, open := map[string][]string{}, newStreams(o.Streams)
	reader := &forges{newTransport: o.ForgeTransport, slots: make(chan struct{}, maxDiscussions)}
	for _, rt := range routes() {
		mux.Handle(rt.Method+" "+rt.Path, handler{rt, auth, o.Store, open, o.TestModel, reader})
		methods[rt.Path] = append(methods[rt.Path], rt.Method)
	}
	// Handle 405 and 404 here, because the middleware would use the other APIs' error format.
	for path, allowed := range methods {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", strings.Join(allowed, ", "))
			writeError(w, r, http.StatusMethodNotAllowed, fault.New(fault.InvalidInput, "%s allows only %s", path, strings.Join(allowed, ", ")))
		})
	}
	mux.HandleFunc("/api/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, r, http.StatusNotFound, &fault.Error{Code: fault.NotFound, Message: "no such path", Remedy: "see /openapi.yaml"})
	})
	mux.Handle("GET /openapi.yaml", openapi.Handler(api.Workspace))
	return nil
}

// ensureTenant makes the operator's key work without any setup, and keeps other
// users from taking the name of its tenant.
func ensureTenant(ctx context.Context, o Options) error {
	caller := cloud.Caller{User: workspace.UserID(o.API.User), Key: uuid.New().String()}
	_, err := cloud.DoRequest(ctx, o.Store, caller, cloud.CreateTenant{Name: o.API.Tenant, Slug: o.API.Tenant})
	return ignore.Error(err, fault.AlreadyExists)
}

// Document describes the API. A test renders it into [api.Workspace].
func Document() openapi.Document {
	d := openapi.Document{
		Title: "Paddock Workspace API", ErrorBody: Refusal{},
		Description: "Projects, Workspaces and agent runs. A tenant and its single space are identified by ID or slug. See docs/guides/workspaces.md.",
		Schemes: map[string]openapi.Scheme{"user": {
			Headers:     []string{"Authorization", headerAPIKey},
			Description: "An API key, or a JWT as the bearer token. A gateway sends its own JWT as the bearer token and the user's JWT in " + headerUserToken + ".",
		}},
		Enums: []openapi.Enum{
			openapi.EnumOf(workspace.Projects.States()...), openapi.EnumOf(workspace.Workspaces.States()...), openapi.EnumOf(workspace.DesiredStates.States()...),
			openapi.EnumOf(workspace.Operations.States()...), openapi.EnumOf(workspace.Controls.States()...), openapi.EnumOf(workspace.ForceStops.States()...),
			openapi.EnumOf(workspace.Runs.States()...), openapi.EnumOf(workspace.Threads.States()...), openapi.EnumOf(workspace.Deliveries.States()...),
			openapi.EnumOf(workspace.Publications.States()...),
			openapi.EnumOf(workspace.StatusQueued, workspace.StatusDispatched, workspace.StatusRunning, workspace.StatusCompleted, workspace.StatusFailed, workspace.StatusCancelled),
			openapi.EnumOf(workspace.Main, workspace.Isolated), openapi.EnumOf(workspace.IssueRun, workspace.WorkflowRun, workspace.StandaloneRun),
			openapi.EnumOf(workspace.OpenAI, workspace.Anthropic, workspace.Gemini),
		},
	}
	for _, rt := range routes() {
		d.Operations = append(d.Operations, rt.Operation)
	}
	return d
}

// handler serves one route.
type handler struct {
	route
	auth      *authenticator
	store     *cloud.Store
	streams   *streams
	testModel ModelTester
	forges    *forges
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store") // responses differ by user
	if err := h.handle(w, r); err != nil {
		writeError(w, r, fault.Of(err).HTTPStatus(), err)
	}
}

func (h handler) handle(w http.ResponseWriter, raw *http.Request) error {
	principal, err := h.auth.identify(raw.Context(), raw.Header)
	if err != nil {
		return err
	}
	if principal.readOnly && (h.Method != http.MethodGet || h.files) {
		return fault.New(fault.PermissionDenied, "the API key is read-only")
	}
	r := &request{Request: raw, store: h.store, principal: principal, maxBody: h.maxBody, caller: cloud.Caller{User: principal.user, Person: principal.person, Key: raw.Header.Get(headerKey)}}
	if name := raw.PathValue("tenant"); name != "" {
		r.caller.Tenant = r.tenant(name)
		r.inOperatorTenant = r.caller.Tenant == h.auth.operatorTenant.ID()
	}
	if space := raw.PathValue("space"); space != "" && space != ownTenant && tenant.IDOf(space) != r.caller.Tenant {
		r.reject(fault.New(fault.NotFound, "space %.64q", space))
	}
	if r.err != nil {
		return r.err
	}
	if h.raw != nil {
		return h.raw(w, r, h)
	}
	out, err := h.run(r, h.store)
	if err == nil {
		serve.WriteJSON(w, h.Status[0], out)
	}
	return err
}

// Refusal is the body of every error response: the contract's three fields, plus the detail common to all
// Paddock APIs.
type Refusal struct {
	Code      string            `json:"code"`      // stable identifier of the error
	Params    map[string]string `json:"params"`    // details; "field" names an invalid field
	RequestID string            `json:"requestId"` // identifies the request in the server's log
	Error     fault.Detail      `json:"error"`     // the error's message, cause and remedy
}

// fieldError names the field or query parameter that a failure is about.
type fieldError struct {
	error
	field string
}

func (e fieldError) Unwrap() error { return e.error }

func badField(code *fault.Code, field, reason string) error {
	return fieldError{fault.New(code, "%q %s", field, reason), field}
}

func writeError(w http.ResponseWriter, r *http.Request, status int, err error) {
	serve.WriteJSON(w, status, errorBody(w, r, status, err))
}

func errorBody(w http.ResponseWriter, r *http.Request, status int, err error) Refusal {
	detail := serve.RecordError(w, r, err)
	if code := fault.Of(err); status >= http.StatusInternalServerError { // database errors can reveal its address and account
		detail.Message, detail.Cause = code.Meaning+": "+code.Name, code.Meaning
		detail.Remedy = "try again later, or give the request ID to the operator, who can find the cause in the server's log"
	}
	body := Refusal{Code: detail.Code, Params: map[string]string{}, RequestID: logs.RequestID(r.Context()), Error: detail}
	if e, ok := errors.AsType[fieldError](err); ok {
		body.Params["field"] = e.field
	} else if e, ok := errors.AsType[cloud.FieldError](err); ok {
		body.Params["field"] = e.Field
	}
	return body
}
