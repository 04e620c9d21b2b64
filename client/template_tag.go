package client

import (
	"context"
	"net/http"
)

const tagsPath = "/cube/template/tags"

// TemplateTag makes NAME:TAG refer to a template wherever an alias would. Tags belong to the
// caller's tenant, and one template may have many.
type TemplateTag struct {
	Name       string `json:"name"`        // the part before the colon
	Tag        string `json:"tag"`         // the part after the colon
	TemplateID string `json:"template_id"` // the template's ID
	CreatedAt  string `json:"created_at"`  // when it was created
}

// TagRequest names the tags to assign or remove.
type TagRequest struct {
	Name string   `json:"name" api:"required"`           // the part before the colon, such as app or registry.example/team/app
	Tags []string `json:"tags" api:"required" max:"100"` // up to 100 tags
	// TemplateID is the ID, alias or tag of the template to assign the tags to. If that is still
	// being built, they move to it when it is ready, unless a later request has taken them.
	TemplateID string `json:"template_id,omitempty"`
}

// TagListResponse contains the tags of a name.
type TagListResponse struct {
	Envelope `schema:"TagListAnswer"`
	Data     []TemplateTag `json:"data"` // the tags
}

// ListTemplateTags returns the tags of a name, in alphabetical order.
func (c *Client) ListTemplateTags(ctx context.Context, name string) ([]TemplateTag, error) {
	resp, err := callFor[TagListResponse](ctx, c, http.MethodGet, query{"name": {name}}.on(tagsPath), nil)
	return resp.Data, err
}

// TagTemplate assigns tags, taking them from other templates if necessary.
func (c *Client) TagTemplate(ctx context.Context, r TagRequest) error {
	_, err := callFor[TagListResponse](ctx, c, http.MethodPut, tagsPath, r)
	return err
}

// UntagTemplate removes those of the tags that exist. Their templates remain.
func (c *Client) UntagTemplate(ctx context.Context, name string, tags ...string) error {
	_, err := callFor[TagListResponse](ctx, c, http.MethodDelete, tagsPath, TagRequest{Name: name, Tags: tags})
	return err
}
