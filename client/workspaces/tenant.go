package workspaces

import (
	"context"
	"net/http"
)

// Tenant is a team. Its members see its Projects, Workspaces and runs, and no others.
type Tenant struct {
	ID             string `json:"id"`
	Name           string `json:"name"`
	Slug           string `json:"slug"`
	DefaultSpaceID string `json:"defaultSpaceId"`
	CreatedAt      string `json:"createdAt"`
}

// CreateTenant creates a tenant with the caller as its administrator. The client's credential must
// be for that slug.
func (c *Client) CreateTenant(ctx context.Context, slug, name string) (Tenant, error) {
	return callFor[Tenant](ctx, c, http.MethodPost, tenantsPath, map[string]string{"slug": slug, "name": name})
}

// GetTenant returns the client's tenant.
func (c *Client) GetTenant(ctx context.Context) (Tenant, error) {
	return callFor[Tenant](ctx, c, http.MethodGet, "", nil)
}

// Member is a user of a tenant.
type Member struct {
	UserID string `json:"userId"`
	// Role is admin or member.
	Role string `json:"role"`
	// Status is active or disabled.
	Status string `json:"status"`
}

// ListMembers returns the tenant's members, including disabled ones.
func (c *Client) ListMembers(ctx context.Context) ([]Member, error) {
	return listAll[Member](ctx, c, "/members")
}

// PutMember adds a member, or replaces a member's role and status. Only administrators may call it.
func (c *Client) PutMember(ctx context.Context, m Member) (Member, error) {
	return callFor[Member](ctx, c, http.MethodPut, apiPath("members", m.UserID), map[string]string{"role": m.Role, "status": m.Status})
}
