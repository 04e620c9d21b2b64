package roleapi

import (
	"context"
	"net/http"
)

// TCImageRequest names an image in a registry, and who wants to read it.
type TCImageRequest struct {
	Image    string `json:"image" api:"required"` // the image's reference
	Tenant   string `json:"tenant,omitempty"`     // the owner's ID; empty: the operator's tenant
	Username string `json:"username,omitempty"`   // the login for a private image
	Password string `json:"password,omitempty"`   // the password or token of that login
}

// TCImageResponse identifies the image that a reference names at present.
type TCImageResponse struct {
	Digest string `json:"digest"` // digest of the platform's manifest
	// ContentKey also changes with the settings that affect a build, such as the image policy.
	ContentKey string `json:"content_key"`
}

// ResolveImage looks an image up in its registry.
func (c *CenterClient) ResolveImage(ctx context.Context, r TCImageRequest) (resp TCImageResponse, err error) {
	err = c.Call(ctx, http.MethodPost, PathTCImageResolve, r, &resp)
	return resp, err
}
