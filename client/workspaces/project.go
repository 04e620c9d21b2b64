package workspaces

import (
	"context"
	"net/http"
	"slices"
)

// ProjectRequest describes a new Project.
type ProjectRequest struct {
	Name          string `json:"name"`
	RepositoryURL string `json:"repositoryUrl"`
	DefaultBranch string `json:"defaultBranch"`
	// CredentialRefID is the name of a Git credential. It may be empty.
	CredentialRefID string `json:"credentialRefId,omitempty"`
}

// Project is a repository with its Workspaces.
type Project struct {
	ID          string `json:"id"`
	TenantID    string `json:"tenantId"`
	OwnerUserID string `json:"ownerUserId"`
	ProjectRequest
	// State is provisioning, active, deleting or deleted.
	State     string `json:"state"`
	Version   int64  `json:"version"`
	CreatedAt string `json:"createdAt"`
}

// ProjectChange is a Project with the operation that has started on it.
type ProjectChange struct {
	Project Project `json:"resource"`
	// Workspace is the main Workspace of a new Project.
	Workspace *Workspace `json:"workspace,omitempty"`
	Operation Operation  `json:"operation"`
}

// CreateProject creates a Project and starts to provision its main Workspace.
func (c *Client) CreateProject(ctx context.Context, r ProjectRequest) (ProjectChange, error) {
	return callFor[ProjectChange](ctx, c, http.MethodPost, "/projects", r)
}

// ListProjects returns the tenant's Projects, oldest first.
func (c *Client) ListProjects(ctx context.Context) ([]Project, error) {
	return listAll[Project](ctx, c, "/projects")
}

// GetProject returns a Project.
func (c *Client) GetProject(ctx context.Context, id string) (Project, error) {
	return callFor[Project](ctx, c, http.MethodGet, apiPath("projects", id), nil)
}

// DeleteProject starts to delete a Project with its Workspaces and their data. It waits briefly
// for the control of an earlier operation or session to drain, and fails if a Workspace is in use.
func (c *Client) DeleteProject(ctx context.Context, id string) (ProjectChange, error) {
	err := pollFor(ctx, controlWait, func() (bool, error) {
		all, err := c.ListWorkspaces(ctx, id)
		return !slices.ContainsFunc(all, func(w Workspace) bool { return w.Control.State == "draining" }), err
	})
	if err != nil {
		return ProjectChange{}, err
	}
	return withCurrentVersion(func() (ProjectChange, error) {
		p, err := c.GetProject(ctx, id)
		if err != nil {
			return ProjectChange{}, err
		}
		return callFor[ProjectChange](ctx, c, http.MethodDelete, apiPath("projects", id), versioned{Version: p.Version})
	})
}
