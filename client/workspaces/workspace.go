package workspaces

import (
	"context"
	"net/http"
)

// Workspace is a checkout that outlives its sandboxes.
type Workspace struct {
	ID            string `json:"id"`
	ProjectID     string `json:"projectId"`
	CreatorUserID string `json:"creatorUserId"`
	// Kind is main or isolated.
	Kind              string `json:"kind"`
	Title             string `json:"title"`
	BaseRef           string `json:"baseRef"`
	BaseCommitID      string `json:"baseCommitId,omitempty"`
	DesiredState      string `json:"desiredState"`
	ObservedState     string `json:"observedState"`
	RuntimeGeneration int64  `json:"runtimeGeneration"`
	AdmissionOpen     bool   `json:"admissionOpen"`
	// SandboxID is empty while the Workspace has no sandbox.
	SandboxID string `json:"sandboxId,omitempty"`
	// OperationID is the unfinished operation, if there is one.
	OperationID string `json:"operationId,omitempty"`
	// Error is the last failure that the controller reported, until an operation succeeds.
	Error     *RunError        `json:"error,omitempty"`
	Control   Control          `json:"control"`
	Plugins   []PluginInstance `json:"plugins"`
	Version   int64            `json:"version"`
	CreatedAt string           `json:"createdAt"`
}

// PluginInstance is a plugin in a Workspace. It has an ErrorCode if its installation failed.
type PluginInstance struct {
	Identifier    string `json:"identifier"`
	PluginVersion string `json:"pluginVersion"`
	ErrorCode     string `json:"errorCode,omitempty"`
}

// WorkspaceChange is a Workspace with the operation that has started on it. Use
// [Client.WaitOperation] to get the outcome.
type WorkspaceChange struct {
	Workspace Workspace `json:"resource"`
	Operation Operation `json:"operation"`
}

// CreateWorkspace adds a Workspace to a Project. An empty branch is the Project's default branch.
func (c *Client) CreateWorkspace(ctx context.Context, projectID, title, branch string) (WorkspaceChange, error) {
	body := map[string]string{"title": title, "baseRef": branch}
	return callFor[WorkspaceChange](ctx, c, http.MethodPost, apiPath("projects", projectID, "workspaces"), body)
}

// ListWorkspaces returns a Project's Workspaces, oldest first. It omits those of runs.
func (c *Client) ListWorkspaces(ctx context.Context, projectID string) ([]Workspace, error) {
	return listAll[Workspace](ctx, c, apiPath("projects", projectID, "workspaces"))
}

// GetWorkspace returns a Workspace.
func (c *Client) GetWorkspace(ctx context.Context, id string) (Workspace, error) {
	return callFor[Workspace](ctx, c, http.MethodGet, apiPath("workspaces", id), nil)
}

// StartWorkspace gives a stopped Workspace a sandbox. Like the other changes of a Workspace, it
// calls [Client.AcquireControl] first, and the operation takes over that control.
func (c *Client) StartWorkspace(ctx context.Context, id string) (WorkspaceChange, error) {
	return c.changeWorkspace(ctx, id, http.MethodPost, "/start")
}

// StopWorkspace ends a Workspace's sandbox. The checkout remains.
func (c *Client) StopWorkspace(ctx context.Context, id string) (WorkspaceChange, error) {
	return c.changeWorkspace(ctx, id, http.MethodPost, "/stop")
}

// RestartWorkspace replaces a Workspace's sandbox. The checkout remains.
func (c *Client) RestartWorkspace(ctx context.Context, id string) (WorkspaceChange, error) {
	return c.changeWorkspace(ctx, id, http.MethodPost, "/restart")
}

// DeleteWorkspace deletes a Workspace and its checkout. A main Workspace is deleted only with its Project.
func (c *Client) DeleteWorkspace(ctx context.Context, id string) (WorkspaceChange, error) {
	return c.changeWorkspace(ctx, id, http.MethodDelete, "")
}

func (c *Client) changeWorkspace(ctx context.Context, id, method, action string) (WorkspaceChange, error) {
	control, acquired, err := c.acquireControl(ctx, id)
	if err != nil {
		return WorkspaceChange{}, err
	}
	change, err := c.requestOperation(ctx, id, method, action, control.SessionID)
	if err != nil && acquired {
		c.abandonControl(ctx, id, control.SessionID)
	}
	return change, err
}

// AdministrativeStop is StopWorkspace for an administrator. It takes the control from its holder.
func (c *Client) AdministrativeStop(ctx context.Context, id string) (WorkspaceChange, error) {
	return c.requestOperation(ctx, id, http.MethodPost, "/administrative-stop", "")
}

func (c *Client) requestOperation(ctx context.Context, id, method, action, session string) (WorkspaceChange, error) {
	return withCurrentVersion(func() (WorkspaceChange, error) {
		w, err := c.GetWorkspace(ctx, id)
		if err != nil {
			return WorkspaceChange{}, err
		}
		return callFor[WorkspaceChange](ctx, c, method, apiPath("workspaces", id)+action, versioned{w.Version, session})
	})
}

// ForceStop is an administrator's request to end a sandbox whatever it is doing.
type ForceStop struct {
	ID          string `json:"id"`
	ActorUserID string `json:"actorUserId"`
	Reason      string `json:"reason"`
	// State is registered or succeeded.
	State     string `json:"state"`
	Version   int64  `json:"version"`
	CreatedAt string `json:"createdAt"`
}

// WorkspaceForceStop is a Workspace with its latest force stop, which is nil if it has had none.
type WorkspaceForceStop struct {
	Workspace Workspace  `json:"resource"`
	ForceStop *ForceStop `json:"forceStop,omitempty"`
}

// ForceStopWorkspace has a Workspace's sandbox ended even if it is busy, and fails its unfinished
// operation. Whatever is not written to the Workspace's volume is lost.
func (c *Client) ForceStopWorkspace(ctx context.Context, id, reason string) (WorkspaceForceStop, error) {
	return withCurrentVersion(func() (WorkspaceForceStop, error) {
		w, err := c.GetWorkspace(ctx, id)
		if err != nil {
			return WorkspaceForceStop{}, err
		}
		body := map[string]any{"version": w.Version, "reason": reason, "impactConfirmed": true}
		return callFor[WorkspaceForceStop](ctx, c, http.MethodPost, apiPath("workspaces", id, "force-stop"), body)
	})
}

// GetForceStop returns a Workspace with its latest force stop.
func (c *Client) GetForceStop(ctx context.Context, id string) (WorkspaceForceStop, error) {
	return callFor[WorkspaceForceStop](ctx, c, http.MethodGet, apiPath("workspaces", id, "force-stop"), nil)
}

// WaitForceStop returns once a Workspace has no unfinished force stop.
func (c *Client) WaitForceStop(ctx context.Context, id string) (f WorkspaceForceStop, err error) {
	err = poll(ctx, func() (_ bool, err error) {
		f, err = c.GetForceStop(ctx, id)
		return f.ForceStop == nil || f.ForceStop.State == "succeeded", err
	})
	return f, err
}
