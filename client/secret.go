package client

import (
	"context"
	"net/http"
)

// Secret describes a tenant's stored value for use in an [InjectRule]. No call returns the value.
type Secret struct {
	SecretID  string            `json:"secret_id"`          // the secret's ID
	Name      string            `json:"name"`               // rules refer to it as ${secrets.NAME}
	Version   int64             `json:"version"`            // counts its values, from 1
	Domains   []string          `json:"domains,omitempty"`  // where it may be sent; none: anywhere
	Headers   []string          `json:"headers,omitempty"`  // in which it may be sent; none: any
	Metadata  map[string]string `json:"metadata,omitempty"` // the caller's own entries
	CreatedAt string            `json:"created_at"`         // when it was created
	UpdatedAt string            `json:"updated_at"`         // when it last changed
}

// SecretSetRequest creates a secret or replaces its value.
type SecretSetRequest struct {
	// Name has 1 to 128 letters, digits, underscores and hyphens; case does not matter.
	// The ID of an existing secret works too.
	Name  string `json:"name" api:"required"`
	Value string `json:"value" api:"required"` // up to 64 KiB, without line breaks
	// Domains binds the value to domains such as example.com or *.example.com. It is
	// required if the current value is bound.
	Domains []string `json:"domains,omitempty"`
	// Headers are those in which a value with Domains may be sent, because servers echo some.
	// The default is Authorization and X-Api-Key.
	Headers  []string           `json:"headers,omitempty"`
	Metadata *map[string]string `json:"metadata,omitempty"` // the caller's own entries; nil keeps the current ones
	// Exists, if set, requires that the secret exists already, or that it does not.
	Exists *bool `json:"exists,omitempty"`
}

// SecretResponse contains one secret.
type SecretResponse struct {
	Envelope
	Secret *Secret `json:"secret,omitempty"` // the secret, without its value
}

// SetSecret stores a secret. Running sandboxes use the value when it returns, except on
// hosts that a warning names.
func (c *Client) SetSecret(ctx context.Context, r SecretSetRequest) (*Secret, error) {
	resp, err := callFor[SecretResponse](ctx, c, http.MethodPost, "/cube/secret", r)
	return resp.Secret, err
}

// GetSecret returns a secret by name or ID, or fails with "secret_not_found".
func (c *Client) GetSecret(ctx context.Context, name string) (*Secret, error) {
	resp, err := callFor[SecretResponse](ctx, c, http.MethodGet, query{"name": {name}}.on("/cube/secret"), nil)
	return resp.Secret, err
}

// SecretListResponse contains a page of secrets, ordered by name.
type SecretListResponse struct {
	Envelope
	Data []Secret `json:"data"`           // the secrets, without their values
	Next string   `json:"next,omitempty"` // cursor of the next page; empty on the last
}

// ListSecrets returns the secrets of the key's own tenant, ordered by name.
func (c *Client) ListSecrets(ctx context.Context) ([]Secret, error) {
	return allPages("", func(cursor string) ([]Secret, string, error) {
		page, err := callFor[SecretListResponse](ctx, c, http.MethodGet, query{}.set("cursor", cursor).on("/cube/secrets"), nil)
		return page.Data, page.Next, err
	})
}

// SecretDeleteRequest deletes a secret.
type SecretDeleteRequest struct {
	Name string `json:"name" api:"required"` // the secret's name or ID
}

// DeleteSecret deletes a secret by name or ID. Sandboxes' requests that need it then get status 403.
func (c *Client) DeleteSecret(ctx context.Context, name string) error {
	_, err := callFor[Envelope](ctx, c, http.MethodDelete, "/cube/secret", SecretDeleteRequest{Name: name})
	return err
}
