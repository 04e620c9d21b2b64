package forge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// maxGiteaReviews bounds the reviews whose comments are read, because each takes a request.
const maxGiteaReviews = 200

// verdicts translates the states of GitHub's and Gitea's reviews.
var verdicts = map[string]string{"APPROVED": "approved", "CHANGES_REQUESTED": "requested changes", "REQUEST_CHANGES": "requested changes"}

// wireComment has the fields of a comment or a review on GitHub and Gitea.
type wireComment struct {
	ID          int64
	Body, State string
	User        wireUser
	CreatedAt   time.Time `json:"created_at"`
	SubmittedAt time.Time `json:"submitted_at"`
	Path        string
	DiffHunk    string `json:"diff_hunk"`

	// GitHub
	NodeID       string `json:"node_id"`
	Line         int
	OriginalLine int   `json:"original_line"`
	InReplyTo    int64 `json:"in_reply_to_id"`

	// Gitea
	Position         int // the line in the new file
	OriginalPosition int `json:"original_position"` // the line in the old file
	Resolver         *wireUser
	Dismissed        bool
	CommentsCount    int `json:"comments_count"`
}

func (w wireComment) comment() Comment {
	m := Comment{Author: w.User.Login, Body: w.Body, Time: cmp.Or(w.SubmittedAt, w.CreatedAt), node: short(w.NodeID, 200)}
	if !w.Dismissed {
		m.Verdict = verdicts[w.State]
	}
	return m
}

// each visits a collection of comments, and records in d if it has too many pages.
func each[T any](ctx context.Context, c *Client, d *Discussion, path string, visit func(T) bool) error {
	more, err := list(ctx, c, path, nil, maxCommentPages, visit)
	if more {
		d.gap(gapNewest)
	}
	return err
}

// readComments adds the comments of the issue or pull request at path.
func (c *Client) readComments(ctx context.Context, d *Discussion, path string) error {
	if c.kind == GitLab {
		return c.readGitLabThreads(ctx, d, path)
	}
	err := each(ctx, c, d, fmt.Sprintf("/issues/%d/comments", d.Number), func(w wireComment) bool {
		return d.add(fmt.Sprint("comment ", w.ID), Thread{}, w.comment())
	})
	if err != nil || d.Pull == nil {
		return err
	}
	var withComments []int64
	err = each(ctx, c, d, path+"/reviews", func(w wireComment) bool {
		if w.State == "PENDING" { // a draft of the token's own user
			return true
		}
		if w.CommentsCount > 0 {
			withComments = append(withComments, w.ID)
		}
		return d.add(fmt.Sprint("review ", w.ID), Thread{}, w.comment())
	})
	switch {
	case err != nil:
		return err
	case c.kind == GitHub:
		return c.readGitHubThreads(ctx, d, path)
	}
	return c.readGiteaThreads(ctx, d, path, withComments)
}

func (c *Client) readGitHubThreads(ctx context.Context, d *Discussion, path string) error {
	found := false
	err := each(ctx, c, d, path+"/comments", func(w wireComment) bool {
		found = true
		t := Thread{Path: w.Path, Line: cmp.Or(w.Line, w.OriginalLine), Outdated: w.Line == 0 && w.OriginalLine != 0, Hunk: w.DiffHunk}
		return d.add(fmt.Sprint("thread ", cmp.Or(w.InReplyTo, w.ID)), t, w.comment())
	})
	if err == nil && found && !c.markResolved(ctx, d) {
		d.gap("GitHub did not report which threads are resolved; that needs a token")
	}
	return err
}

const resolvedQuery = `query($owner: String!, $name: String!, $number: Int!, $after: String) {
  repository(owner: $owner, name: $name) { pullRequest(number: $number) { reviewThreads(first: 100, after: $after) {
    nodes { isResolved comments(first: 1) { nodes { fullDatabaseId } } }
    pageInfo { hasNextPage endCursor }
  } } }
}`

type wireThreads struct {
	Nodes bounded[struct {
		IsResolved bool
		Comments   struct {
			Nodes [1]struct{ FullDatabaseID string }
		}
	}]
	PageInfo struct {
		HasNextPage bool
		EndCursor   string
	}
}

// markResolved marks GitHub's resolved threads, which only its GraphQL API knows. It reports whether it could.
func (c *Client) markResolved(ctx context.Context, d *Discussion) bool {
	address := c.graphQLURL()
	variables := map[string]any{"owner": c.path[0], "name": c.path[1], "number": d.Number}
	for page := 0; page < maxCommentPages && c.token != ""; page++ {
		var out struct {
			Data struct {
				Repository struct {
					PullRequest struct{ ReviewThreads *wireThreads }
				}
			}
		}
		resp, err := c.send(ctx, http.MethodPost, address, map[string]any{"query": resolvedQuery, "variables": variables})
		err = c.decode("POST "+address, resp, err, &out)
		threads := out.Data.Repository.PullRequest.ReviewThreads
		if err != nil || threads == nil {
			break
		}
		for _, node := range threads.Nodes {
			if t := d.byKey["thread "+node.Comments.Nodes[0].FullDatabaseID]; t != nil {
				t.Resolved = node.IsResolved
			}
		}
		if variables["after"] = threads.PageInfo.EndCursor; !threads.PageInfo.HasNextPage {
			return true
		}
	}
	return false
}

// readGiteaThreads reads the comments of reviews. In Gitea, the comments on one line are a thread.
func (c *Client) readGiteaThreads(ctx context.Context, d *Discussion, path string, reviews []int64) error {
	if len(reviews) > maxGiteaReviews {
		reviews = reviews[len(reviews)-maxGiteaReviews:]
		d.gap("the comments of the oldest reviews were not read")
	}
	for _, id := range reviews {
		var comments bounded[wireComment]
		if _, err := c.call(ctx, http.MethodGet, fmt.Sprintf("%s/reviews/%d/comments", path, id), nil, &comments); err != nil {
			return err
		}
		for _, w := range comments {
			t := Thread{Path: w.Path, Line: cmp.Or(w.Position, w.OriginalPosition), Outdated: w.Position == 0, Hunk: w.DiffHunk, Resolved: w.Resolver != nil}
			key := fmt.Sprint("line ", w.Position, w.OriginalPosition, " ", w.Path)
			if !d.add(key, t, w.comment()) {
				return nil
			}
		}
	}
	return nil
}

type wireNote struct {
	Body                   string
	Author                 wireUser
	CreatedAt              time.Time `json:"created_at"`
	System, Resolved       bool
	Internal, Confidential bool
	Position               struct {
		NewPath string `json:"new_path"`
		OldPath string `json:"old_path"`
		NewLine int    `json:"new_line"`
		OldLine int    `json:"old_line"`
	}
}

func (c *Client) readGitLabThreads(ctx context.Context, d *Discussion, path string) error {
	type discussion struct {
		ID    string
		Notes bounded[wireNote]
	}
	err := each(ctx, c, d, path+"/discussions", func(w discussion) bool {
		for _, n := range w.Notes {
			p := n.Position
			t := Thread{Path: cmp.Or(p.NewPath, p.OldPath), Line: cmp.Or(p.NewLine, p.OldLine), Outdated: p.NewLine == 0, Resolved: n.Resolved}
			switch {
			case n.System:
			case n.Internal || n.Confidential: // the agent could repeat it in a public merge request
				d.gap("internal notes are left out")
			case !d.add(w.ID, t, Comment{Author: n.Author.Username, Body: n.Body, Time: n.CreatedAt}):
				return false
			}
		}
		return true
	})
	if c.token == "" && errors.Is(err, fault.ForgeAuthFailed) {
		d.gap("the comments were not read, because GitLab shows them only to a token with the scope read_api")
		return nil
	}
	return err
}
