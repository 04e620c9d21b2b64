package client

import (
	"context"
	"net/http"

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
	if err == nil && s == nil {
		err = publicError(fault.New(fault.PeerUnavailable, "the master's response has no sandbox"))
	}
	return s, err
}
