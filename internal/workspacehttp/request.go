package workspacehttp

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/core"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspace"
)

const (
	headerKey = "Idempotency-Key"

	maxBody        = 64 << 10  // bytes
	maxMessageBody = 256 << 10 // bytes of a request with a prompt
	maxDepth       = 48        // of JSON; some parsers stop at 64
)

// request is an authenticated request while it is translated. Its readers keep
// their first failure in err, and then core is not asked.
type request struct {
	*http.Request
	who     identity
	by      core.Caller
	maxBody int64
	err     error
}

func (r *request) reject(err error) { r.err = cmp.Or(r.err, err) }

// tenant resolves a slug or an id, which the credential must be good for.
func (r *request) tenant(name string) workspace.TenantID {
	id := core.TenantOf(name)
	if r.who.tenant != "" && r.who.tenant != id {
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

// page leaves the upper bound of the limit to core, for which 0 is the default.
func (r *request) page() core.Page {
	q := r.URL.Query()
	limit, err := strconv.Atoi(q.Get("limit"))
	if q.Has("limit") && (err != nil || limit < 1) {
		r.reject(badField(fault.InvalidLimit, "limit", fmt.Sprintf("must be 1 to %d", core.MaxUserPage)))
	}
	return core.Page{After: q.Get("after"), Limit: limit}
}

// idPage is page for a list whose cursor is an id.
func (r *request) idPage() core.Page {
	p := r.page()
	if p.After != "" && !workspace.IsUUID(p.After) {
		r.reject(badField(fault.InvalidInput, "after", "must be the nextCursor of a page"))
	}
	return p
}

func (r *request) oneOf(field, value string, allowed ...string) string {
	if !slices.Contains(allowed, value) {
		r.reject(badField(fault.InvalidInput, field, "must be "+strings.Join(allowed, " or ")))
	}
	return value
}

// decode reads the body strictly. None counts as {}, so that a bare DELETE is
// told that it lacks a version.
func (r *request) decode(into any) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, r.maxBody))
	switch {
	case err != nil:
		return fault.Wrap(fault.InvalidInput, err, "read a body of at most %d bytes", r.maxBody)
	case len(body) == 0:
		return nil
	}
	if err := checkObject(body, strings.ToLower); err != nil { // encoding/json ignores case
		return fault.Wrap(fault.InvalidInput, err, "request body")
	}
	if unknown := serve.Unknown(body, into); len(unknown) > 0 {
		return badField(fault.UnknownField, unknown[0], "is no field of this request")
	}
	err = json.Unmarshal(body, into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return badField(fault.InvalidInput, wrong.Field, fmt.Sprintf("cannot take this %.64s", wrong.Value))
	}
	return err
}

func keepCase(name string) string { return name }

// checkObject refuses all but one JSON object that parsers agree on: UTF-8, not
// too deep, no number beyond a float64, and no name twice after normalize.
func checkObject(text []byte, normalize func(string) string) error {
	if !utf8.Valid(text) || !json.Valid(text) || bytes.TrimSpace(text)[0] != '{' {
		return errors.New("it is not one JSON object in UTF-8")
	}
	return checkValue(json.NewDecoder(bytes.NewReader(text)), normalize, maxDepth)
}

func checkValue(d *json.Decoder, normalize func(string) string, depth int) error {
	token, err := d.Token()
	open, nested := token.(json.Delim)
	switch {
	case err != nil:
		return errors.New("a number is out of range") // the syntax is checked already
	case !nested:
		return nil
	case depth == 0:
		return errors.New("it is nested too deeply")
	}
	for seen := map[string]bool{}; d.More(); {
		if open == '{' {
			if token, err = d.Token(); err != nil {
				return err
			}
			name := normalize(fmt.Sprint(token))
			if seen[name] {
				return fmt.Errorf("it has %.64q twice", token)
			}
			seen[name] = true
		}
		if err := checkValue(d, normalize, depth-1); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}
