package forge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// maxSearchPages bounds the search for a branch's pull request.
const maxSearchPages = 400

var missingHead = lazyregexp.New(`(?i)source.branch.*does not exist|head invalid|head sha can.t be blank`)

// State is the state of a pull request.
type State string

// The states of a pull request.
const (
	Open   State = "open"
	Closed State = "closed"
	Merged State = "merged"
)

// PullRequest is a pull request as the forge last reported it.
type PullRequest struct {
	Number      int64
	URL         string // its web page
	State       State
	Draft       bool
	Title, Body string
	Head, Base  string // branches
	Commit      string // the newest on Head
	Fork        bool   // Head is not a branch of this repository
}

// CheckOpen returns a PullRequestClosed fault unless p is open.
func (p *PullRequest) CheckOpen() error {
	switch p.State {
	case Merged:
		return &fault.Error{Code: fault.PullRequestClosed, Message: p.URL + " was merged", Remedy: "start a new run without --resume to open another"}
	case Closed:
		return fault.New(fault.PullRequestClosed, "%s was closed", p.URL)
	default:
		return nil
	}
}

// Proposal is the pull request that a branch should have.
type Proposal struct {
	Head        string // a branch of the repository itself
	Base        string // default: the repository's default branch
	Title, Body string // from Describe
	Template    string // the repository's, which a new description begins with
	Pushed      bool   // Head is known to exist, even if the API does not show it yet

	Number int64     // the branch's pull request, if it is known
	Since  time.Time // see Find
}

// Get returns a pull request by its number.
func (c *Client) Get(ctx context.Context, number int64) (*PullRequest, error) {
	return c.callPull(ctx, http.MethodGet, c.pullPath(number), nil)
}

// Find returns the open pull request of a branch, or else its newest one, or else nil. It ignores
// branches of forks. since may be zero, or a time before which the branch did not exist: Gitea cannot
// filter by branch, so the search otherwise reads all of the repository's pull requests.
func (c *Client) Find(ctx context.Context, head string, since time.Time) (*PullRequest, error) {
	pr, err := c.search(ctx, c.path[c.root], head, since)
	if pr != nil || err != nil || c.kind != GitHub || !c.moved {
		return pr, err
	}
	repo, err := c.repository(ctx) // GitHub filters by the owner, which a transfer changes
	if err != nil {
		return nil, err
	}
	return c.search(ctx, repo.Owner.Login, head, since)
}

func (c *Client) search(ctx context.Context, owner, head string, since time.Time) (found *PullRequest, _ error) {
	query := url.Values{"state": {"all"}} // all three list the newest first
	switch c.kind {
	case GitHub:
		query.Set("head", owner+":"+head)
	case GitLab:
		query.Set("source_branch", head)
	case Gitea: // it has no such filter
	}
	oldest := since.Add(-24 * time.Hour) // the forge's clock may differ
	more, err := list(ctx, c, c.pullsPath(), query, maxSearchPages, func(w wirePull) bool {
		if pr := c.pull(w); pr.Head == head && !pr.Fork && (found == nil || pr.State == Open) {
			found = pr
		}
		return (found == nil || found.State != Open) && (c.kind != Gitea || !w.CreatedAt.Before(oldest))
	})
	if more && found == nil {
		err = fault.New(fault.ForgeRejected, "%s has too many pull requests to search for that of branch %s", webURL(c.host, c.path...), head)
	}
	if err != nil {
		return nil, err
	}
	return found, nil
}

// Create opens a draft pull request. If the forge rejects it because the branch has one, it returns that.
func (c *Client) Create(ctx context.Context, p Proposal) (*PullRequest, error) {
	if p.Base == "" || c.kind == GitLab { // a template in its settings precedes the file
		repo, err := c.repository(ctx)
		if err != nil {
			return nil, err
		}
		p.Base, p.Template = cmp.Or(p.Base, repo.DefaultBranch), cmp.Or(strings.TrimSpace(repo.Template), p.Template)
	}
	p.Body = c.withTemplate(p.Template, p.Body)
	in := map[string]any{"title": p.Title, "head": p.Head, "base": p.Base, "body": p.Body}
	switch c.kind {
	case GitHub:
		in["draft"] = true
	case GitLab:
		in = map[string]any{"title": "Draft: " + p.Title, "source_branch": p.Head, "target_branch": p.Base, "description": p.Body}
	case Gitea:
		in["title"] = "WIP: " + p.Title
	}
	pr, err := c.callPull(ctx, http.MethodPost, c.pullsPath(), in)
	if c.kind == GitHub && errors.Is(err, fault.ForgeRejected) && strings.Contains(err.Error(), "Draft pull requests are not supported") {
		in["draft"], in["title"] = false, "Draft: "+p.Title
		pr, err = c.callPull(ctx, http.MethodPost, c.pullsPath(), in)
	}
	// GitHub has no distinct status for a duplicate, and a request that failed may still have taken effect.
	if errors.Is(err, fault.ForgeRejected) || errors.Is(err, fault.ForgeUnavailable) {
		if existing, _ := c.Find(ctx, p.Head, p.Since); existing != nil && existing.State == Open {
			return existing, nil
		}
	}
	if e, ok := errors.AsType[*fault.Error](err); ok && p.Pushed && c.missesBranch(e) {
		err = fault.New(fault.ForgeUnavailable, "the forge's API does not show branch %s yet: %s", p.Head, e.Message)
	}
	return pr, err
}

// missesBranch reports whether a forge refused a pull request because it does not know its branch. Each
// updates the branches of its API some time after a push.
func (c *Client) missesBranch(e *fault.Error) bool {
	if c.kind == Gitea {
		return e.Code == fault.ForgeNotFound
	}
	return e.Code == fault.ForgeRejected && missingHead.MatchString(e.Message)
}

// Update replaces Paddock's section of an open pull request's description with body, which is from
// Describe. The title and the rest of the description stay. pr must have been read just before.
func (c *Client) Update(ctx context.Context, pr *PullRequest, body string) error {
	merged := mergeDescription(pr.Body, body)
	if err := pr.CheckOpen(); err != nil || merged == pr.Body {
		return err
	}
	method, field := http.MethodPatch, "body"
	if c.kind == GitLab {
		method, field = http.MethodPut, "description"
	}
	updated, err := c.callPull(ctx, method, c.pullPath(pr.Number), map[string]string{field: merged})
	if err == nil {
		*pr = *updated
	}
	return err
}

func (c *Client) pullsPath() string {
	if c.kind == GitLab {
		return "/merge_requests"
	}
	return "/pulls"
}

func (c *Client) pullPath(number int64) string { return fmt.Sprintf("%s/%d", c.pullsPath(), number) }

func (c *Client) callPull(ctx context.Context, method, path string, in any) (*PullRequest, error) {
	var w wirePull
	if _, err := c.call(ctx, method, path, in, &w); err != nil {
		return nil, err
	}
	if pr := c.pull(w); pr.Number > 0 {
		return pr, nil
	}
	return nil, fault.New(fault.ForgeUnavailable, "%s %s: the response is not a pull request of the %s API", method, c.apiURL()+path, c.kind)
}

func (c *Client) repository(ctx context.Context) (repo wireRepository, _ error) {
	_, err := c.call(ctx, http.MethodGet, "", nil, &repo)
	return repo, err
}

type wireRepository struct {
	ID            int64
	DefaultBranch string `json:"default_branch"`
	Owner         wireUser
	Template      string `json:"merge_requests_template"`
}

type wireUser struct{ Login, Username string }

type wireBranch struct {
	Ref, Label, SHA string
	Repo            wireRepository // null for a deleted fork
}

// wirePull has the fields of a pull request or an issue in all three APIs.
type wirePull struct {
	Title, State string
	Draft        bool
	CreatedAt    time.Time `json:"created_at"`

	// GitHub and Gitea
	Number     int64
	Body       string
	MergedAt   *string `json:"merged_at"`
	Head, Base wireBranch

	// GitLab
	IID              int64
	Description, SHA string
	SourceBranch     string `json:"source_branch"`
	TargetBranch     string `json:"target_branch"`
	SourceProject    int64  `json:"source_project_id"`
	TargetProject    int64  `json:"target_project_id"`
}

func (c *Client) pull(w wirePull) *PullRequest {
	pr := &PullRequest{
		Number: cmp.Or(w.Number, w.IID), State: Open, Draft: w.Draft, Title: w.Title, Body: cmp.Or(w.Body, w.Description),
		Head: cmp.Or(w.Head.Ref, w.SourceBranch), Base: cmp.Or(w.Base.Ref, w.TargetBranch), Commit: cmp.Or(w.Head.SHA, w.SHA),
		Fork: w.Head.Repo.ID != w.Base.Repo.ID || w.SourceProject != w.TargetProject,
	}
	if c.kind == Gitea { // once the branch is deleted, only the label names it
		pr.Head = cmp.Or(w.Head.Label, pr.Head)
		// Anyone who can read may open a pull request without a branch (AGit). It names the base repository, but has no label.
		pr.Fork = pr.Fork || w.Head.Label == "" && strings.HasPrefix(w.Head.Ref, "refs/pull/")
	}
	if w.State == "merged" || w.MergedAt != nil {
		pr.State = Merged
	} else if w.State == "closed" {
		pr.State = Closed
	}
	pr.URL = c.pullURL(pr.Number)
	return pr
}
