package forge

import (
	"context"
	"net/http"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
)

const hiddenQuery = `query($ids: [ID!]!) { nodes(ids: $ids) { id ... on Minimizable { isMinimized } } }`

// dropHidden removes the comments that are hidden on GitHub's page, which only its GraphQL API knows.
func (c *Client) dropHidden(ctx context.Context, d *Discussion) error {
	var ids []string
	for _, t := range d.Threads {
		for _, m := range t.Comments {
			if m.node != "" {
				ids = append(ids, m.node)
			}
		}
	}
	if len(ids) == 0 {
		return nil
	} else if c.token == "" {
		d.gap("GitHub reports which comments are hidden only to a token, so hidden ones may be included")
		return nil
	}
	shown := map[string]bool{"": true}
	for batch := range slices.Chunk(ids, pageSize) {
		var out struct {
			Data struct {
				Nodes bounded[struct {
					ID          string
					IsMinimized bool
				}]
			}
		}
		what := "POST " + c.graphQLURL()
		resp, err := c.send(ctx, http.MethodPost, c.graphQLURL(), map[string]any{"query": hiddenQuery, "variables": map[string]any{"ids": batch}})
		if err := c.decode(what, resp, err, &out); err != nil {
			return err
		} else if len(out.Data.Nodes) != len(batch) { // its errors have status 200
			return fault.New(fault.ForgeUnavailable, "%s: GitHub did not report which comments are hidden: %s", what, c.quotable(reasonOf(resp.body)))
		}
		for _, node := range out.Data.Nodes { // null for a comment that has just been deleted
			shown[node.ID] = !node.IsMinimized
		}
	}
	d.Threads = slices.DeleteFunc(d.Threads, func(t *Thread) bool {
		before := len(t.Comments)
		if t.Comments = slices.DeleteFunc(t.Comments, func(m Comment) bool { return !shown[m.node] }); len(t.Comments) < before {
			d.gap("comments that are hidden on the page are left out")
		}
		return len(t.Comments) == 0
	})
	return nil
}

func (c *Client) graphQLURL() string {
	if c.hostedGitHub() {
		return webURL(c.apiHost(), "graphql")
	}
	return webURL(c.host, "api/graphql")
}
