package client

import (
	"context"
	"net/http"
)

// Endpoints says where clients reach the services that the master does not serve.
type Endpoints struct {
	ProxyURL   string `json:"proxy_url,omitempty"` // the proxy's scheme, domain and port; empty if the master does not know them
	E2BOnProxy bool   `json:"e2b_on_proxy"`        // the proxy serves E2B's API at api.DOMAIN

	// These are for clients on the master's machine, and empty unless both roles run there.
	LocalE2BURL   string `json:"local_e2b_url,omitempty"`   // E2B's API, for clients on the master's machine
	LocalProxyURL string `json:"local_proxy_url,omitempty"` // the proxy, for clients on the master's machine
}

// EndpointsResponse contains the endpoints.
type EndpointsResponse struct {
	Envelope
	Endpoints Endpoints `json:"endpoints"` // addresses of the other services
}

// GetEndpoints returns the address of the cluster's proxy.
func (c *Client) GetEndpoints(ctx context.Context) (Endpoints, error) {
	resp, err := callFor[EndpointsResponse](ctx, c, http.MethodGet, "/cube/endpoints", nil)
	return resp.Endpoints, err
}
