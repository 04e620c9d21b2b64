package client

import (
	"context"
	"net/http"
)

// SandboxResizeRequest raises the size of a running sandbox. An empty field keeps its value.
type SandboxResizeRequest struct {
	RequestID string `json:"requestID"`
	SandboxID string `json:"sandbox_id"`
	CPU       string `json:"cpu,omitempty"` // such as "2" or "1500m"
	Mem       string `json:"mem,omitempty"` // such as "4Gi"
}

// ResizeSandbox gives a running gVisor sandbox more CPU or memory, within its template's
// maximum, its tenant's quota and its host's free capacity. Its processes keep running.
func (c *Client) ResizeSandbox(ctx context.Context, r SandboxResizeRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/resize", r)
}
