package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// create sends the create of the given sandboxes. A master of 0.3.0 does not know Image: it would use a template
// that the request names as well, and otherwise reports that the template is missing.
func create[T any](ctx context.Context, c *Client, path string, in any, sandboxes ...SandboxCreateRequest) (resp T, err error) {
	images := false
	for _, r := range sandboxes {
		if images = images || r.Image != ""; r.Image != "" && r.namesTemplate() {
			return resp, publicError(fault.New(fault.InvalidInput, "image cannot be combined with template_id or snapshot_id"))
		}
	}
	resp, err = callFor[T](ctx, c, http.MethodPost, path, in)
	if images && errors.Is(err, fault.InvalidInput) && strings.Contains(err.Error(), "template_id is missing") &&
		!slices.ContainsFunc(sandboxes, func(r SandboxCreateRequest) bool { return r.Image == "" && !r.namesTemplate() }) {
		err = publicError(&fault.Error{Code: fault.Unsupported, Message: "the master is too old for a create from an image", Remedy: "upgrade it, or build a template with `paddock tpl create-from-image`"})
	}
	return resp, err
}

func (r SandboxCreateRequest) namesTemplate() bool {
	return r.TemplateID+r.SnapshotID+r.Annotations[AnnotationTemplate] != ""
}

// members returns the distinct requests of a batch.
func (r SandboxBatchRequest) members() []SandboxCreateRequest {
	if len(r.Requests) > 0 {
		return r.Requests
	}
	return []SandboxCreateRequest{r.SandboxCreateRequest}
}
