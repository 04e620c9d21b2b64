package client

import (
	"context"
	"net/http"
)

// Caller describes the key that made a request.
type Caller struct {
	KeyID    string       `json:"key_id"`                                // the key's ID, as the audit log names it
	Role     string       `json:"role" enum:"operator,member,read-only"` // what the key may do
	Tenant   string       `json:"tenant"`                                // the tenant's name
	TenantID string       `json:"tenant_id"`                             // the tenant's ID
	Grants   TenantGrants `json:"grants"`                                // the tenant's rights

	ServerVersion string `json:"server_version,omitempty"` // the release of the master that responded
}

// CallerResponse contains the caller.
type CallerResponse struct {
	Envelope
	Caller Caller `json:"caller"` // the key that made this request
}

// WhoAmI returns the role, tenant and grants of the client's key.
func (c *Client) WhoAmI(ctx context.Context) (Caller, error) {
	resp, err := callFor[CallerResponse](ctx, c, http.MethodGet, "/cube/whoami", nil)
	return resp.Caller, err
}

// ConsoleLink logs one browser in to the web console.
type ConsoleLink struct {
	URL       string `json:"url"`
	Token     string `json:"token"` // the secret in the fragment of URL
	ExpiresAt string `json:"expires_at"`
}

// CreateConsoleLink returns a link that can be used once, for a session with the rights of the
// client's key. If the master serves no console, the error code is "not_found".
func (c *Client) CreateConsoleLink(ctx context.Context) (ConsoleLink, error) {
	link, err := callFor[ConsoleLink](ctx, c, http.MethodPost, "/ui/api/links", nil)
	if len(link.URL) > 0 && link.URL[0] == '/' { // the master does not know its public address
		link.URL = c.caller.Base + link.URL
	}
	return link, err
}
