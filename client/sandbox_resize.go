package client

import (
	"context"
	"net/http"
)

// SandboxResizeRequest raises the size of a running sandbox. An empty field keeps its value.
type SandboxResizeRequest struct {
	RequestID string `json:"requestID"`     // returned in the response, to identify the request
	SandboxID string `json:"sandbox_id"`    // the sandbox's ID
	CPU       string `json:"cpu,omitempty"` // cores, such as "2" or "500m"
	Mem       string `json:"mem,omitempty"` // memory, such as "512Mi" or "4Gi"
}

// ResizeSandbox gives a running gVisor sandbox more CPU or memory, within its template's
// maximum, its tenant's quota and its host's free capacity. Its processes keep running.
func (c *Client) ResizeSandbox(ctx context.Context, r SandboxResizeRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/resize", r)
}
