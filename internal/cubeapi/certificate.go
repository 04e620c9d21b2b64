package cubeapi

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/client"
)

// Paths of host identities.
const (
	PathJoinTokens      = "/internal/meta/join-tokens"
	PathHostCertificate = "/internal/meta/host-certificates"
	PathHostRevocation  = "/internal/meta/nodes/{node_id}/revocation" // PUT revokes, DELETE readmits
)

// HostCertificateRequest joins a host or renews its certificate.
type HostCertificateRequest struct {
	CSR   string `json:"csr" api:"required"` // PEM; its common name is the host's id
	Token string `json:"token,omitempty"`    // not needed if the host has joined with this key
}

// HostCertificateResponse holds PEM certificates.
type HostCertificateResponse struct {
	client.Envelope
	Certificate string `json:"certificate"`
	CA          string `json:"ca"` // every authority that the host should trust
}

// Certificate returns a new certificate for a host.
func (c *HostClient) Certificate(ctx context.Context, r HostCertificateRequest) (HostCertificateResponse, error) {
	var resp HostCertificateResponse
	err := c.Call(ctx, http.MethodPost, PathHostCertificate, r, &resp)
	return resp, err
}
