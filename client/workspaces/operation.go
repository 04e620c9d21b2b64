package workspaces

import (
	"context"
	"net/http"
)

// Operation is a change of a Workspace or Project that a controller executes in steps.
type Operation struct {
	ID        string `json:"id"`
	ProjectID string `json:"projectId"`
	// WorkspaceID is empty if the operation deletes the Project.
	WorkspaceID string `json:"workspaceId,omitempty"`
	ActorUserID string `json:"actorUserId,omitempty"`
	Kind        string `json:"kind"`
	// State is queued, running, retry_wait, blocked, succeeded or failed.
	State string `json:"state"`
	Step  string `json:"step"`
	// ErrorCode says why the operation waits or has failed. [Workspace.Error] may have details.
	ErrorCode string `json:"errorCode,omitempty"`
	RetryAt   string `json:"retryAt,omitempty"`
	Version   int64  `json:"version"`
	CreatedAt string `json:"createdAt"`
	UpdatedAt string `json:"updatedAt"`
}

// GetOperation returns an operation.
func (c *Client) GetOperation(ctx context.Context, id string) (Operation, error) {
	return callFor[Operation](ctx, c, http.MethodGet, apiPath("operations", id), nil)
}

// ListOperations returns a Project's operations, oldest first. It omits those of runs.
func (c *Client) ListOperations(ctx context.Context, projectID string) ([]Operation, error) {
	return listAll[Operation](ctx, c, apiPath("projects", projectID, "operations"))
}

// RetryOperation queues an operation that is blocked or waits for its next attempt.
func (c *Client) RetryOperation(ctx context.Context, id string) (Operation, error) {
	return withCurrentVersion(func() (Operation, error) {
		o, err := c.GetOperation(ctx, id)
		if err != nil {
			return o, err
		}
		return callFor[Operation](ctx, c, http.MethodPost, apiPath("operations", id, "retry"), versioned{Version: o.Version})
	})
}

// WaitOperation returns an operation once its state is succeeded, failed or blocked; the caller
// must check which. Unless observe is nil, it gets the result of every poll.
func (c *Client) WaitOperation(ctx context.Context, id string, observe func(Operation)) (o Operation, err error) {
	err = poll(ctx, func() (_ bool, err error) {
		if o, err = c.GetOperation(ctx, id); err == nil && observe != nil {
			observe(o)
		}
		return o.State == "succeeded" || o.State == "failed" || o.State == "blocked", err
	})
	return o, err
}
