package client

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
)

// FindSandbox returns the stored state of the sandbox that ref stands for: an ID, a name, or at
// least the last 8 digits of an ID. Other calls take only the ID, so that a retry cannot reach a
// later sandbox of the same name.
//
// Only an ID finds a terminated sandbox. A name is that of a sandbox in the key's own tenant, even
// for an operator. If several IDs have the same end, the error is "invalid_input".
func (c *Client) FindSandbox(ctx context.Context, ref string) (*Sandbox, error) {
	s, err := c.callForSandbox(ctx, http.MethodGet, query{"ref": {ref}}.on("/cube/sandbox/find"), nil)
	switch {
	case errors.Is(err, fault.NotFound): // of the route
		err = publicError(&fault.Error{Code: fault.Unsupported, Message: "the master is too old to find a sandbox by a name or the end of its ID", Remedy: "pass the whole ID, or upgrade the master"})
	case err == nil && s == nil:
		err = publicError(fault.New(fault.PeerUnavailable, "the master's response has no sandbox"))
	}
	return s, err
}

// ignoredName reports whether a master of 0.4.0 or earlier has created a sandbox without its name.
func ignoredName(resp SandboxResponse) bool {
	return slices.Contains(resp.Warnings, `unknown field "name" was ignored`)
}

// rejectUnnamed returns the error of such a create. It deletes the sandbox only if that is fresh,
// because a caller's own request ID may have returned one that is in use.
func (c *Client) rejectUnnamed(ctx context.Context, id string, fresh bool) error {
	e := &fault.Error{Code: fault.Unsupported, Message: "the master is too old to name a sandbox", Remedy: "leave the name out, or upgrade the master"}
	if !fresh || c.DeleteSandbox(ctx, id) != nil {
		e.Message += ", and has created " + id + " without a name"
	}
	return publicError(e)
}
