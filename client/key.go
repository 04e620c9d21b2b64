package client

import (
	"context"
	"net/http"
)

// Values of [Key.Role].
const (
	RoleOperator = "operator"  // everything, in every tenant
	RoleMember   = "member"    // read and change the objects of one tenant
	RoleReadOnly = "read-only" // read the metadata and logs of one tenant
)

// Values of [Key.Status].
const (
	KeyActive  = "ACTIVE"
	KeyExpired = "EXPIRED"
	KeyRevoked = "REVOKED"
)

// Key is an API key. The server stores only a hash of its secret.
type Key struct {
	ID        string `json:"id"`                   // the key's ID, which is also the actor in the audit log
	Secret    string `json:"secret,omitempty"`     // the key itself; only in the response to a create
	Tenant    string `json:"tenant"`               // name of its tenant
	Role      string `json:"role"`                 // RoleOperator, RoleMember or RoleReadOnly
	Name      string `json:"name,omitempty"`       // a description
	User      string `json:"user"`                 // whom the key stands for in the Workspace API
	Status    string `json:"status"`               // KeyActive, KeyExpired or KeyRevoked
	CreatedAt string `json:"created_at"`           // when it was created
	ExpiresAt string `json:"expires_at,omitempty"` // when it expires, if ever
	RevokedAt string `json:"revoked_at,omitempty"` // when it was revoked
}

// KeyCreateRequest creates an API key.
type KeyCreateRequest struct {
	RequestID string `json:"requestID"` // returned in the response, to identify the request
	// Tenant is a tenant's name or ID. It is required unless Role is RoleOperator:
	// such keys belong to the operator's tenant.
	Tenant    string `json:"tenant,omitempty"`
	Role      string `json:"role,omitempty"`               // RoleOperator, RoleReadOnly, or the default, RoleMember
	Name      string `json:"name,omitempty"`               // a description of at most 200 bytes
	ExpiresIn int64  `json:"expires_in_seconds,omitempty"` // the key's lifetime; 0: it never expires
	// User is whom the key stands for in the Workspace API; empty: the key's ID.
	// The user becomes a member of the tenant.
	User string `json:"user,omitempty"`
	// Admin makes that user an administrator of the tenant in the Workspace API,
	// as the user of an operator key always is.
	Admin bool `json:"admin,omitempty"`
}

// KeyResponse contains one key.
type KeyResponse struct {
	Envelope
	Key *Key `json:"key,omitempty"` // the key
	// WebhookIDs are the webhooks that a revoked key has made. They keep sending, and a warning names each.
	WebhookIDs []string `json:"webhook_ids,omitempty"`
}

// CreateKey creates a key. Only this call returns its secret. It needs an
// operator key.
func (c *Client) CreateKey(ctx context.Context, r KeyCreateRequest) (*Key, error) {
	resp, err := callFor[KeyResponse](ctx, c, http.MethodPost, "/cube/key", r)
	return resp.Key, err
}

// KeyListResponse contains a page of keys, ordered by ID.
type KeyListResponse struct {
	Envelope
	Data []Key  `json:"data"`           // the keys, without their secrets
	Next string `json:"next,omitempty"` // cursor of the next page; empty on the last
}

// ListKeys returns the keys of a tenant, or of all tenants if tenant is empty,
// ordered by ID. Keys from the server's configuration are not listed. It needs an
// operator key.
func (c *Client) ListKeys(ctx context.Context, tenant string) ([]Key, error) {
	return allPages("", func(cursor string) ([]Key, string, error) {
		page, err := callFor[KeyListResponse](ctx, c, http.MethodGet, query{}.set("tenant", tenant).set("cursor", cursor).on("/cube/keys"), nil)
		return page.Data, page.Next, err
	})
}

// KeyRevokeRequest revokes a key.
type KeyRevokeRequest struct {
	RequestID string `json:"requestID"`         // returned in the response, to identify the request
	ID        string `json:"id" api:"required"` // the key's ID
}

// RevokeKey revokes the key with the given ID. When it returns, every server
// rejects the key. The call may be repeated, and needs an operator key.
func (c *Client) RevokeKey(ctx context.Context, id string) (*Key, error) {
	resp, err := callFor[KeyResponse](ctx, c, http.MethodPost, "/cube/key/revoke", KeyRevokeRequest{ID: id})
	return resp.Key, err
}
