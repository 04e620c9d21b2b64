package workspacehttp

import (
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// RunPublish makes a run open or update a draft pull request when it completes.
type RunPublish struct {
	AllowCIChanges bool `json:"allowCiChanges,omitempty"` // publish even if the run changed CI configuration; a resumed run does not inherit it
	Disabled       bool `json:"disabled,omitempty"`       // do not publish, although the resumed run did
	// Branch names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID.
	Branch string `json:"branch,omitempty"`
	// AllowConfidential publishes a run that works on a confidential issue.
	AllowConfidential bool `json:"allowConfidential,omitempty"`
}

// PublishRequest publishes a run that has ended. It has no effect if the publication is pending or published.
type PublishRequest struct {
	AllowCIChanges bool   `json:"allowCiChanges"` // publish even if the run changed CI configuration
	NewBranch      bool   `json:"newBranch"`      // leave a branch that has diverged, or whose pull request is closed
	Credential     string `json:"credential"`     // default: the run's, or the only one for the host that allows pushing
	// Branch names the pull request's branch, which must be new. The default is the resumed run's, or paddock/ID.
	Branch string `json:"branch,omitempty"`
	// AllowConfidential publishes a run that works on a confidential issue.
	AllowConfidential bool `json:"allowConfidential,omitempty"`
}

// Publication is the progress of pushing a run's Revision and opening its pull request.
type Publication struct {
	State    workspace.PublicationState `json:"state"`              // pending, published or failed
	Branch   string                     `json:"branch"`             // the pull request's branch
	URL      string                     `json:"url,omitempty"`      // the pull request's web page
	Number   int64                      `json:"number,omitempty"`   // the pull request's number
	CommitID string                     `json:"commitId,omitempty"` // the commit that was pushed
	Error    *Failure                   `json:"error,omitempty"`    // why publishing failed
	Waiting  *Failure                   `json:"waiting,omitempty"`  // the outage or rate limit that a pending publication waits out
}

func showPublication(p *workspace.Publication) *Publication {
	if p == nil {
		return nil
	}
	return &Publication{State: p.State, Branch: p.Branch, URL: p.URL, Number: p.Number, CommitID: p.Commit, Error: (*Failure)(p.Error), Waiting: (*Failure)(p.Waiting)}
}

func publishRun(r *request, in PublishRequest) cloud.PublishRun {
	return cloud.PublishRun{
		Run: r.run(), Credential: in.Credential, AllowCIChanges: in.AllowCIChanges, NewBranch: in.NewBranch, Branch: in.Branch, AllowConfidential: in.AllowConfidential,
	}
}
