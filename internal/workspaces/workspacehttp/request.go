package workspacehttp

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	headerKey = "Idempotency-Key"

	maxBody        = 64 << 10  // bytes
	maxMessageBody = 256 << 10 // bytes of a request with a prompt
	maxDepth       = 48        // JSON nesting; some parsers stop at 64
)

// request is an authenticated request being parsed. Its methods record the first validation error in err,
// in which case the store is not called.
type request struct {
	*http.Request
	store     *cloud.Store
	principal identity
	caller    cloud.Caller
	maxBody   int64
	err       error

	inOperatorTenant bool
}

func (r *request) reject(err error) { r.err = cmp.Or(r.err, err) }

// ownTenant names the credential's tenant in a path. It is not a valid slug.
const ownTenant = "-"

// tenant resolves a slug, an ID or ownTenant, and rejects a tenant that the credential does not cover.
func (r *request) tenant(name string) workspace.TenantID {
	if name == ownTenant && r.principal.tenant != "" {
		return r.principal.tenant
	}
	id := tenant.IDOf(name)
	if r.principal.tenant != "" && r.principal.tenant != id {
		r.reject(fault.New(fault.TenantForbidden, "tenant %.64q", name))
	}
	return id
}

func (r *request) project() workspace.ProjectID { return workspace.ProjectID(r.PathValue("project")) }
func (r *request) workspace() workspace.ID      { return workspace.ID(r.PathValue("workspace")) }
func (r *request) run() workspace.RunID         { return workspace.RunID(r.PathValue("run")) }

func (r *request) operation() workspace.OperationID {
	return workspace.OperationID(r.PathValue("operation"))
}

// page parses the pagination parameters. Package cloud applies the default and maximum limits.
func (r *request) page() cloud.Page {
	q := r.URL.Query()
	limit, err := strconv.Atoi(q.Get("limit"))
	if q.Has("limit") && (err != nil || limit < 1) {
		r.reject(badField(fault.InvalidLimit, "limit", fmt.Sprintf("must be 1 to %d", cloud.MaxUserPage)))
	}
	return cloud.Page{After: q.Get("after"), Limit: limit}
}

// idPage is page for a list whose cursor is an id.
func (r *request) idPage() cloud.Page {
	p := r.page()
	if p.After != "" && !workspace.IsUUID(p.After) {
		r.reject(badField(fault.InvalidInput, "after", "must be the nextCursor of a page"))
	}
	return p
}

func (r *request) oneOf(field, value string, allowed ...string) string {
	if r.err == nil && !slices.Contains(allowed, value) {
		r.reject(badField(fault.InvalidInput, field, "must be "+strings.Join(allowed, " or ")))
	}
	return value
}

// decode parses the body strictly. An empty body is treated as {}, so that a bare DELETE reports its
// missing version.
func (r *request) decode(into any) error {
	body, err := decode.ReadBody(r.Body, r.maxBody)
	if err != nil || len(body) == 0 {
		return err
	}
	if err := checkObject(body, foldCase); err != nil {
		return fault.Wrap(fault.InvalidInput, err, "request body")
	}
	unknown, err := decode.JSON(body, into)
	if len(unknown) > 0 {
		return badField(fault.UnknownField, unknown[0], "is not a field of this request")
	}
	if wrong, ok := errors.AsType[*decode.FieldError](err); ok && wrong.Field != "" {
		return fieldError{err, wrong.Field}
	}
	return err
}

func keepCase(name string) string { return name }

// foldCase normalizes a name to match encoding/json's case-insensitive comparison.
func foldCase(name string) string { return strings.ToLower(strings.ToUpper(name)) }

func checkObject(text []byte, normalize func(string) string) error {
	return decode.StrictObject(text, maxDepth, normalize)
}
