package client

import (
	"context"
	"net/http"
	"time"
)

// MaxWait is the largest [SandboxCreateRequest.Wait], in seconds.
const MaxWait = 24 * 60 * 60

// WaitingCreates is a group of equal creates that wait for capacity or quota in one master.
type WaitingCreates struct {
	Tenant     string    `json:"tenant"`               // the tenant that they belong to
	Caller     string    `json:"caller"`               // the key under which creates take turns
	TemplateID string    `json:"template_id"`          // the template's ID
	Count      int       `json:"count"`                // number of creates in the group
	Resources  Resources `json:"resources"`            // resources of each create; for a batch, of all its sandboxes
	Since      string    `json:"since"`                // when the first began to wait
	Code       string    `json:"code"`                 // the fault that the first would get now
	Reason     string    `json:"reason"`               // the message of that fault
	HeldHosts  int       `json:"held_hosts,omitempty"` // hosts that are kept free of smaller creates for the first
}

// WaitingCreatesResponse lists at most 1000 groups, oldest first.
type WaitingCreatesResponse struct {
	Envelope
	Data []WaitingCreates `json:"data"` // the groups
}

// ListWaitingCreates returns the tenant's waiting creates in all masters. An operator gets those of all tenants.
func (c *Client) ListWaitingCreates(ctx context.Context) ([]WaitingCreates, error) {
	resp, err := callFor[WaitingCreatesResponse](ctx, c, http.MethodGet, "/cube/sandbox/queue", nil)
	return resp.Data, err
}

// waiting returns a client whose calls outlast the master's restarts for that many seconds.
func (c *Client) waiting(seconds int64) *Client {
	return c.With(func(c *Client) { c.caller.Wait = time.Duration(min(seconds, MaxWait)) * time.Second })
}
