package forge_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/test/service"
)

type object = map[string]any

func TestPullRequestsOnGitea(t *testing.T) {
	g := service.NewGitea(t)
	url := g.Create(t, "site", true, nil)
	const api, head = "/repos/robot/site", "paddock/r1"
	g.Commit(t, "site", "main", head, change)
	g.Call(t, http.MethodPost, api+"/issues", object{"title": "Stays open"}, nil)
	c := newClient(t, forge.Gitea, url, g.WriteToken, g.Client)

	_, err := newClient(t, forge.Gitea, url, g.ReadToken, g.Client).Ensure(t.Context(), proposal(head, ""))
	wantFault(t, err, fault.ForgeForbidden, "write:repository")
	_, err = newClient(t, forge.Gitea, url, "expired", g.Client).Ensure(t.Context(), proposal(head, ""))
	wantFault(t, err, fault.ForgeAuthFailed, "")
	_, err = c.Ensure(t.Context(), proposal("unpushed", ""))
	wantFault(t, err, fault.ForgeNotFound, "")

	hostile := "Closes #1 @person\n```\n![x](https://img.test/x.png)\n</code></pre><img src=https://img.test/y.png>\nfixes " + g.URL + "/robot/site/issues/1"
	p := forge.Proposal{Head: head}
	p.Title, p.Body = forge.Describe(forge.Report{RunID: "r1", Task: hostile, Summary: hostile, Hosts: []string{hostile}})
	pr := ensure(t, c, p)
	if !pr.Draft || pr.Number != 2 || pr.URL != g.URL+"/robot/site/pulls/2" {
		t.Fatalf("opened %+v", pr)
	}
	if again, err := c.Create(t.Context(), p); err != nil || again.Number != 2 {
		t.Errorf("a duplicate gave %+v, %v", again, err)
	}
	var html []byte
	g.Call(t, http.MethodPost, "/markdown", object{"Text": pr.Body, "Mode": "comment", "Context": g.URL + "/robot/site"}, &html)
	if page := string(html); strings.Contains(page, "<img") || strings.Contains(page, "<a ") || !strings.Contains(page, "<code") {
		t.Errorf("Gitea renders the description as %s", page)
	}

	// Gitea cannot filter by branch, so these push the pull request to the second page.
	for i := range 4 {
		branch := fmt.Sprint("other", i)
		g.Call(t, http.MethodPost, api+"/branches", object{"new_branch_name": branch, "old_ref_name": head}, nil)
		g.Call(t, http.MethodPost, api+"/pulls", object{"title": branch, "head": branch, "base": "main"}, nil)
	}
	g.Call(t, http.MethodPatch, api+"/pulls/2", object{"title": strings.TrimPrefix(pr.Title, "WIP: "), "body": "Mine\n\n" + pr.Body}, nil)
	p.Body = strings.Replace(p.Body, "r1", "r2", 1)
	if pr = ensure(t, c, p); pr.Number != 2 || pr.Draft || pr.Body != "Mine\n\n"+p.Body {
		t.Errorf("after the update: %+v", pr)
	}

	g.Call(t, http.MethodPost, api+"/pulls/2/merge", object{"Do": "squash", "delete_branch_after_merge": true}, nil)
	_, err = c.Ensure(t.Context(), p)
	wantFault(t, err, fault.PullRequestClosed, "/pulls/2 was merged")
	var events []object
	if g.Call(t, http.MethodGet, api+"/issues/1/timeline", nil, &events); len(events) > 0 {
		t.Errorf("the pull request touched the issue: %v", events)
	}
}
