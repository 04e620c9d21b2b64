package workspacehttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	discussionTimeout = 2 * time.Minute
	maxDiscussions    = 8 // that are read at once, because each may hold tens of megabytes
	// maxTenantDiscussions keeps one tenant's slow forge from holding up the others.
	maxTenantDiscussions = 2
)

// DraftRunRequest names an issue or a pull request to start a run from.
type DraftRunRequest struct {
	From         string `json:"from" api:"required"`    // the URL of its web page
	Instructions string `json:"instructions,omitempty"` // added to the prompt
	Credential   string `json:"credential,omitempty"`   // default: the one for the URL's host
}

// RunDraft has the fields for the request that starts the run.
type RunDraft struct {
	Prompt     string          `json:"prompt"`           // the task, with the discussion's text
	Repository string          `json:"repository"`       // the repository's URL; omit it from the run's request if that has resume
	Ref        string          `json:"ref,omitempty"`    // the branch to start from
	Resume     workspace.RunID `json:"resume,omitempty"` // the run that last published the pull request
	Warnings   []string        `json:"warnings"`         // such as what the prompt leaves out
}

// forges reads discussions for the API.
type forges struct {
	newTransport func() (http.RoundTripper, error)
	slots        chan struct{}
	tenantSlots  sync.Map // of workspace.TenantID to chan struct{}
}

func draftRunRoute() route {
	return route{raw: draftRun, maxBody: maxMessageBody, Operation: openapi.Operation{
		Method: http.MethodPost, Path: tenantPath + "/run-drafts", Summary: "Turn an issue or a pull request into the request for a run; nothing is stored",
		Status: []int{http.StatusOK}, In: openapi.JSON(new(DraftRunRequest)), Out: openapi.JSON(RunDraft{}),
	}}
}

func draftRun(w http.ResponseWriter, r *request, h handler) error {
	var in DraftRunRequest
	if err := r.decode(&in); err != nil {
		return err
	}
	link, err := forge.ParseLink(in.From)
	if err != nil {
		return fieldError{err, "from"}
	}
	login, err := cloud.DoRequest(r.Context(), h.store, r.caller, cloud.OpenForge{Repository: link.Repository, Credential: in.Credential})
	if err != nil {
		return err
	}
	d, err := h.forges.read(r.Context(), r.caller.Tenant, link, login)
	if err != nil {
		return err
	}
	var runs cloud.BranchRuns
	if pr := d.Pull; pr != nil && pr.State == forge.Open && !pr.Fork {
		if runs, err = cloud.DoRequest(r.Context(), h.store, r.caller, cloud.FindBranchRuns{Repository: link.Repository, Branch: pr.Head, Number: pr.Number}); err != nil {
			return err
		}
	}
	serve.WriteJSON(w, http.StatusOK, showDraft(link, d, runs, in.Instructions))
	return nil
}

func (f *forges) read(ctx context.Context, tenant workspace.TenantID, link forge.Link, login cloud.ForgeLogin) (*forge.Discussion, error) {
	kind := cmp.Or(link.Kind, forge.Kind(login.Forge))
	if kind == "" {
		u, _ := url.Parse(link.Repository) // ParseLink built it
		return nil, &fault.Error{
			Code: fault.InvalidInput, Message: "the URL does not show which kind of forge " + u.Host + " is",
			Remedy: "store a token for it: `paddock credential add NAME --host " + u.Host + " --forge KIND --password-stdin`",
		}
	}
	if f.newTransport == nil {
		return nil, fault.New(fault.Unsupported, "this server cannot call forges")
	}
	ctx, cancel := context.WithTimeout(ctx, discussionTimeout)
	defer cancel()
	own, _ := f.tenantSlots.LoadOrStore(tenant, make(chan struct{}, maxTenantDiscussions))
	for _, slots := range []chan struct{}{own.(chan struct{}), f.slots} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	transport, err := f.newTransport()
	if err != nil {
		return nil, err
	}
	hc := &http.Client{Transport: transport}
	defer hc.CloseIdleConnections()
	token := login.Token.Reveal()
	if login.AppID != "" { // without an installation, the repository may still be public
		token, err = forge.App{ID: login.AppID, Key: token}.Token(ctx, link.Repository, forge.ToRead, hc)
		if err != nil && !errors.Is(err, forge.ErrNotInstalled) {
			return nil, err
		}
	}
	notInstalled := err
	c, err := forge.New(kind, link.Repository, token, hc)
	if err != nil {
		return nil, err
	}
	d, err := c.Read(ctx, link)
	if errors.Is(err, fault.ForgeNotFound) {
		err = cmp.Or(notInstalled, err)
	}
	return d, err
}

func showDraft(link forge.Link, d *forge.Discussion, runs cloud.BranchRuns, instructions string) RunDraft {
	out, start := RunDraft{Repository: link.Repository, Warnings: []string{}}, forge.Start{Instructions: instructions}
	switch pr := d.Pull; {
	case pr == nil:
	case runs.Last != nil:
		out.Resume = runs.Last.ID
		start.Resumes, start.HasHead = true, runs.Last.Publication.Commit == pr.Commit
	case pr.State != forge.Open: // its branch may be gone
		out.Ref, out.Warnings = pr.Base, append(out.Warnings, fmt.Sprintf("the pull request was %s, so the run starts from its base branch", pr.State))
	case pr.Fork: // a stranger's setup script must not run before the agent
		out.Ref, out.Warnings = pr.Base, append(out.Warnings, "the pull request comes from a fork, so the run starts from its base branch, and the agent is told to merge it")
	default:
		out.Ref, start.HasHead = pr.Head, true
	}
	if d.Confidential {
		out.Warnings = append(out.Warnings, "the issue is confidential: the model and the tenant's members see its text, and publishing the run needs --allow-confidential")
	}
	if runs.Pending != nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("run %s has yet to update this pull request, and the new run does not include its work", runs.Pending.ID))
	}
	prompt, omitted := d.Prompt(start)
	out.Prompt, out.Warnings = prompt, append(out.Warnings, omitted...)
	return out
}
