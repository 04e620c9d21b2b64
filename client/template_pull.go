package client

import (
	"context"
	"net/http"
)

// PullRequest prepares an image for creates.
type PullRequest struct {
	RequestID        string `json:"requestID"`                   // returned in the response, to identify the request
	Image            string `json:"image" api:"required"`        // an image in a registry
	RegistryUsername string `json:"registry_username,omitempty"` // the login for a private image
	RegistryPassword string `json:"registry_password,omitempty"` // the password or token of that login; never stored or logged
}

// PullImage returns the template that a create from an image would use. It asks the registry for the image's
// digest, and waits for the template's build if there is none. The build continues if ctx ends. The template is
// deleted after 48 hours in which no call asks for the image and no sandbox uses it.
func (c *Client) PullImage(ctx context.Context, r PullRequest) (Template, error) {
	resp, err := callFor[TemplateResponse](ctx, c.waiting(MaxWait), http.MethodPost, "/cube/template/pull", r)
	return resp.Template, err
}

// FindPulledImage returns the template that was last pulled for an image, without asking the registry. The image
// must be spelled as it was in the pull. The error code is "image_not_found" if there is no such template.
func (c *Client) FindPulledImage(ctx context.Context, image string) (Template, error) {
	resp, err := callFor[TemplateResponse](ctx, c, http.MethodGet, query{"image": {image}}.on("/cube/template/pull"), nil)
	return resp.Template, err
}
