package workspaces

import (
	"context"
	"net/http"
)

// DraftRunRequest names an issue or a pull request on GitHub, GitLab, Gitea or Forgejo.
type DraftRunRequest struct {
	From         string `json:"from"`                   // the URL of its web page
	Instructions string `json:"instructions,omitempty"` // added to the prompt
	Credential   string `json:"credential,omitempty"`   // default: the one for the URL's host
}

// RunDraft has the fields of a [RunRequest] that works on an issue or a pull request.
type RunDraft struct {
	Prompt     string `json:"prompt"`     // quotes the description and the comments
	Repository string `json:"repository"` // omit it from a RunRequest that has Resume
	Ref        string `json:"ref,omitempty"`
	// Resume is the run that last published the pull request, if it is the tenant's.
	Resume   string   `json:"resume,omitempty"`
	Warnings []string `json:"warnings"` // such as what the prompt leaves out
}

// DraftRun has the server read an issue or a pull request with the tenant's
// credential. It starts nothing; pass the draft's fields to [Client.CreateRun].
func (c *Client) DraftRun(ctx context.Context, r DraftRunRequest) (RunDraft, error) {
	return callFor[RunDraft](ctx, c, http.MethodPost, apiPath("run-drafts"), r)
}
