package workspaces

import (
	"context"
	"net/http"
)

// RunPublish makes a run open or update a draft pull request when it completes.
// The repository's host needs a [Credential] that allows pushing.
type RunPublish struct {
	// AllowCIChanges accepts changes to CI configuration. A resumed run does not inherit it.
	AllowCIChanges bool `json:"allowCiChanges,omitempty"`
	// Disabled keeps a resumed run from inheriting publishing.
	Disabled bool `json:"disabled,omitempty"`
	// Branch names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID.
	Branch string `json:"branch,omitempty"`
	// AllowConfidential publishes a run that works on a confidential issue.
	AllowConfidential bool `json:"allowConfidential,omitempty"`
}

// PublishRequest has the options of [Client.PublishRun].
type PublishRequest struct {
	AllowCIChanges bool `json:"allowCiChanges,omitempty"` // accept changes to CI configuration
	// NewBranch leaves a branch that has diverged, or whose pull request is closed,
	// and opens another pull request.
	NewBranch bool `json:"newBranch,omitempty"`
	// Credential defaults to the run's, or to the only one for the host that allows pushing.
	Credential string `json:"credential,omitempty"`
	// Branch names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID.
	Branch string `json:"branch,omitempty"`
	// AllowConfidential publishes a run that works on a confidential issue.
	AllowConfidential bool `json:"allowConfidential,omitempty"`
}

// Publication is the progress of pushing a run's Revision and opening its pull request.
type Publication struct {
	State    string    `json:"state"` // pending, published or failed
	Branch   string    `json:"branch"`
	URL      string    `json:"url,omitempty"` // of the pull request
	Number   int64     `json:"number,omitempty"`
	CommitID string    `json:"commitId,omitempty"`
	Error    *RunError `json:"error,omitempty"`
	Waiting  *RunError `json:"waiting,omitempty"` // the outage or rate limit that a pending publication waits out
}

// Publishing reports whether the run has a publication without a result.
func (r Run) Publishing() bool { return r.Publication != nil && r.Publication.State == "pending" }

// PublishRun starts to push the Revision of a run that has ended and to open its
// draft pull request, or repeats a publication that failed. It does not wait; see
// [Client.WaitPublication]. It has no effect on a run that is already published.
func (c *Client) PublishRun(ctx context.Context, id string, r PublishRequest) (Run, error) {
	return callFor[Run](ctx, c, http.MethodPost, apiPath("runs", id, "publish"), r)
}

// WaitPublication returns a run once it is settled and its publication, if it has
// one, has a result. A publication that failed is not an error; see [Publication].
func (c *Client) WaitPublication(ctx context.Context, id string) (Run, error) {
	for event, err := range c.Follow(ctx, id, NoEntries) {
		if err != nil {
			return Run{}, err
		}
		if r := event.Run; r != nil && r.Settled() && !r.Publishing() {
			return *r, nil
		}
	}
	return c.GetRun(ctx, id)
}
