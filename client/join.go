package client

import (
	"context"
	"net/http"
	"time"
)

// JoinTokenRequest asks for a token with which hosts join a cluster that uses TLS.
type JoinTokenRequest struct {
	TTLSeconds int64 `json:"ttl_seconds,omitempty"` // how long the token is valid, at most 7 days; 0: one hour
	Uses       int   `json:"uses,omitempty"`        // how many hosts may join; 0: one
	// NodeID limits the token to one host id, and lets it replace a host that has
	// joined or was revoked under that id.
	NodeID string `json:"node_id,omitempty"`
}

// JoinToken is a secret that the master shows only once. It also identifies the cluster's CA.
type JoinToken struct {
	Token     string    `json:"token"`      // the secret for `paddock host join`
	Master    string    `json:"master"`     // the URL at which hosts reach the master
	ExpiresAt time.Time `json:"expires_at"` // when it expires, as an RFC 3339 string
}

// JoinTokenResponse carries a new join token.
type JoinTokenResponse struct {
	Envelope
	JoinToken JoinToken `json:"join_token"` // the new token
}

// CreateJoinToken returns a new join token. Without TLS the error code is "unsupported".
func (c *Client) CreateJoinToken(ctx context.Context, r JoinTokenRequest) (JoinToken, error) {
	resp, err := callFor[JoinTokenResponse](ctx, c, http.MethodPost, "/internal/meta/join-tokens", r)
	return resp.JoinToken, err
}

// RevokeHost makes every master refuse a host's certificate and stop calling it.
func (c *Client) RevokeHost(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodPut, hostPath(id)+"/revocation", nil, nil)
}

// ReadmitHost frees the id of a revoked host, so that a host can join under it with
// any valid token. The revoked host must join again too.
func (c *Client) ReadmitHost(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, hostPath(id)+"/revocation", nil, nil)
}
