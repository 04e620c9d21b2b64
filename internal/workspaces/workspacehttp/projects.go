package workspacehttp

import (
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Project is a repository with its Workspaces.
type Project struct {
	ID              workspace.ProjectID    `json:"id"`                        // the Project's ID
	TenantID        workspace.TenantID     `json:"tenantId"`                  // its tenant's ID
	OwnerUserID     workspace.UserID       `json:"ownerUserId"`               // the user who created it
	Name            string                 `json:"name"`                      // a name for display
	RepositoryURL   string                 `json:"repositoryUrl"`             // the Git repository
	DefaultBranch   string                 `json:"defaultBranch"`             // the branch that Workspaces start from by default
	CredentialRefID string                 `json:"credentialRefId,omitempty"` // name of the credential for a private repository
	State           workspace.ProjectState `json:"state"`                     // its stage, from creation to deletion
	Version         int64                  `json:"version"`                   // increases when it changes
	CreatedAt       string                 `json:"createdAt"`                 // when it was created
}

// ProjectList is a page of Projects.
type ProjectList page[Project]

func showProject(_ *request, p *workspace.Project) Project {
	return Project{
		ID: p.ID, TenantID: p.Tenant, OwnerUserID: p.Owner, Name: p.Name, RepositoryURL: p.Repository, DefaultBranch: p.DefaultBranch,
		CredentialRefID: p.CredentialRef, State: p.State, Version: p.Version, CreatedAt: showTime(p.Created),
	}
}

// ProjectChange is a Project and the operation that was started on it.
type ProjectChange struct {
	Resource  Project    `json:"resource"`            // the Project
	Workspace *Workspace `json:"workspace,omitempty"` // main Workspace of a new Project
	Operation Operation  `json:"operation"`           // the operation; poll it for the outcome
}

func showProjectChange(r *request, a cloud.Accepted) ProjectChange {
	out := ProjectChange{Resource: showProject(r, a.Project), Operation: showOperation(r, a.Operation)}
	if a.Workspace != nil {
		out.Workspace = new(showWorkspace(r, a.Workspace))
	}
	return out
}

// CreateProjectRequest describes a new Project.
type CreateProjectRequest struct {
	Name            string `json:"name" api:"required"`          // a name for display
	RepositoryURL   string `json:"repositoryUrl" api:"required"` // the Git repository
	DefaultBranch   string `json:"defaultBranch" api:"required"` // the branch that Workspaces start from by default
	CredentialRefID string `json:"credentialRefId"`              // name of the credential for a private repository
}

func createProject(_ *request, in CreateProjectRequest) cloud.CreateProject {
	return cloud.CreateProject{ProjectSpec: workspace.ProjectSpec{
		Name: in.Name, Repository: in.RepositoryURL, DefaultBranch: in.DefaultBranch, CredentialRef: in.CredentialRefID,
	}}
}

func getProject(r *request) cloud.GetProject { return cloud.GetProject{Project: r.project()} }

func listProjects(r *request) cloud.ListProjects { return cloud.ListProjects{Page: r.idPage()} }

func deleteProject(r *request, in VersionRequest) cloud.DeleteProject {
	return cloud.DeleteProject{Project: r.project(), Version: in.Version}
}

// Operation is a change that a controller executes in steps.
type Operation struct {
	ID          workspace.OperationID    `json:"id"`                    // the operation's ID
	ProjectID   workspace.ProjectID      `json:"projectId"`             // the Project's ID
	WorkspaceID workspace.ID             `json:"workspaceId,omitempty"` // the Workspace's ID; omitted for a Project deletion
	ActorUserID workspace.UserID         `json:"actorUserId,omitempty"` // the user who requested it
	Kind        workspace.OperationKind  `json:"kind"`                  // such as create_project, start, stop or delete_workspace
	State       workspace.OperationState `json:"state"`                 // its progress or outcome
	Step        workspace.Step           `json:"step"`                  // the current step: sandbox, node, clone, plugin, quiesce, terminate, cleanup or done
	ErrorCode   workspace.Reason         `json:"errorCode,omitempty"`   // why it failed or waits
	RetryAt     string                   `json:"retryAt,omitempty"`     // when it is tried again
	Version     int64                    `json:"version"`               // increases when it changes
	CreatedAt   string                   `json:"createdAt"`             // when it was created
	UpdatedAt   string                   `json:"updatedAt"`             // when it last changed
}

// OperationList is a page of operations.
type OperationList page[Operation]

func showOperation(_ *request, o *workspace.Operation) Operation {
	out := Operation{
		ID: o.ID, ProjectID: o.Project, ActorUserID: o.Actor, Kind: o.Kind, State: o.State, Step: o.Step, ErrorCode: o.ErrorCode,
		Version: o.Version, CreatedAt: showTime(o.Created), UpdatedAt: showTime(o.Changed),
	}
	if o.Kind != workspace.DeleteProject {
		out.WorkspaceID = o.Workspaces[0]
	}
	if o.State == workspace.OpRetryWait && !o.ClaimAt.IsZero() {
		out.RetryAt = showTime(o.ClaimAt)
	}
	return out
}

func getOperation(r *request) cloud.GetOperation { return cloud.GetOperation{Operation: r.operation()} }

func listOperations(r *request) cloud.ListOperations {
	return cloud.ListOperations{Project: r.project(), Page: r.idPage()}
}

func retryOperation(r *request, in VersionRequest) cloud.RetryOperation {
	return cloud.RetryOperation{Operation: r.operation(), Version: in.Version}
}
