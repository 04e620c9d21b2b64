package client

import (
	"context"
	"net/http"
)

const encryptionKeyPath = "/internal/meta/encryption-key"

// EncryptionKeyStatus describes the installation's encryption key. A key's ID does not reveal the key.
type EncryptionKeyStatus struct {
	Envelope
	KeyID     string                `json:"key_id"`                // ID of the key for new data; empty before its first use
	NextKeyID string                `json:"next_key_id,omitempty"` // ID of a configured key that awaits its rotation
	Holders   []EncryptionKeyHolder `json:"holders"`               // the running processes that need the key
}

// EncryptionKeyHolder is the latest report of a running master or cloud process.
type EncryptionKeyHolder struct {
	Role         string   `json:"role"`                     // master or cloud
	Machine      string   `json:"machine"`                  // name of its machine
	PID          int      `json:"pid"`                      // its process ID there
	KeyIDs       []string `json:"key_ids"`                  // IDs of the keys that it has, the configured one first
	CheckedKeyID string   `json:"checked_key_id,omitempty"` // the current key when the process last checked and re-encrypted its role's secrets
	Unreadable   int      `json:"unreadable"`               // number of secrets that did not open at that check
	Examples     []string `json:"examples,omitempty"`       // names of the first unreadable secrets
}

// EncryptionKeyRotateRequest makes the master's new key the current one.
type EncryptionKeyRotateRequest struct {
	Force bool `json:"force,omitempty"` // rotate even if another process lacks the new key
}

// EncryptionKeyResetRequest gives up a lost key, and all that it encrypts.
type EncryptionKeyResetRequest struct {
	Confirm string `json:"confirm"` // the lost key's ID
}

// GetEncryptionKey returns the status of the encryption key.
func (c *Client) GetEncryptionKey(ctx context.Context) (EncryptionKeyStatus, error) {
	return callFor[EncryptionKeyStatus](ctx, c, http.MethodGet, encryptionKeyPath, nil)
}

// RotateEncryptionKey switches to the configured new key, or replaces a generated one.
func (c *Client) RotateEncryptionKey(ctx context.Context, r EncryptionKeyRotateRequest) (EncryptionKeyStatus, error) {
	return callFor[EncryptionKeyStatus](ctx, c, http.MethodPost, encryptionKeyPath+"/rotate", r)
}

// ResetEncryptionKey replaces a lost key with the master's. Without confirmation, its error says what would be lost.
func (c *Client) ResetEncryptionKey(ctx context.Context, r EncryptionKeyResetRequest) (EncryptionKeyStatus, error) {
	return callFor[EncryptionKeyStatus](ctx, c, http.MethodPost, encryptionKeyPath+"/reset", r)
}
