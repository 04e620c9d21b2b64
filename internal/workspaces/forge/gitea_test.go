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

func TestGitea(t *testing.T) {
	g := service.NewGitea(t)
	t.Run("pull requests", func(t *testing.T) { testPullRequests(t, g) })
	t.Run("discussions", func(t *testing.T) { testDiscussions(t, g) })
}

func testDiscussions(t *testing.T, g *service.Gitea) {
	url := strings.TrimSuffix(g.Create(t, "docs", false, nil), ".git")
	const api = "/repos/robot/docs"
	g.Commit(t, "docs", "main", "work", map[string]string{"a.txt": "one\ntwo\nthree\nfour\nfive\n"})
	g.Call(t, http.MethodPost, api+"/issues", object{"title": "Typo", "body": "On the first page"}, nil)
	g.Call(t, http.MethodPost, api+"/pulls", object{"title": "Count", "head": "work", "base": "main"}, nil)
	want := []string{`pull request 2: "Count"`}
	for i := 1; i <= 5; i++ {
		g.Call(t, http.MethodPost, api+"/issues/1/comments", object{"body": fmt.Sprint("remark ", i)}, nil)
		comment := object{"path": "a.txt", "new_position": i, "body": fmt.Sprint("nit ", i)}
		g.Call(t, http.MethodPost, api+"/pulls/2/reviews", object{"event": "COMMENT", "body": fmt.Sprint("review ", i), "comments": []object{comment}}, nil)
		want = append(want, fmt.Sprintf(`"a.txt", line %d`, i), fmt.Sprint("> nit ", i))
	}
	g.Call(t, http.MethodPost, api+"/pulls/2/reviews", object{"event": "PENDING", "body": "unsent"}, nil)
	var branch struct{ Commit struct{ ID string } }
	g.Call(t, http.MethodGet, api+"/branches/work", nil, &branch)
	for _, job := range []string{"spelling failure", "unit error", "fixed failure", "fixed success", "a success", "b pending", "lint failure"} {
		name, state, _ := strings.Cut(job, " ")
		g.Call(t, http.MethodPost, api+"/statuses/"+branch.Commit.ID, object{"context": name, "state": state, "description": "line 1"}, nil)
	}
	for _, token := range []string{"", g.ReadToken, g.PersonToken} {
		prompt, omitted := promptOf(t, forge.Gitea, url+"/issues/1#issuecomment-1", token, g.Client)
		wantInOrder(t, prompt, `Resolve issue 1: "Typo"`, "> On the first page", "\"person\" wrote:\n> remark 1", "> remark 5")
		review, _ := promptOf(t, forge.Gitea, url+"/issues/2", token, g.Client)
		wantInOrder(t, review, want...)
		wantInOrder(t, review, "refs/pull/2/head", "> review 1", "> review 5")
		if wantInOrder(t, review, "> spelling (failure)\n> line 1"); strings.Count(review, "Failed CI check") != 3 {
			t.Error(review)
		}
		if strings.Count(prompt, "> remark") != 5 || strings.Count(review, "> review") != 5 || strings.Contains(review, "unsent") || omitted != nil {
			t.Errorf("omitted %q:\n%s\n%s", omitted, prompt, review)
		}
	}
}

func testPullRequests(t *testing.T, g *service.Gitea) {
	url := g.Create(t, "site", true, nil)
	const api, head = "/repos/robot/site", "paddock/r1"
	g.Commit(t, "site", "main", head, change)
	g.Call(t, http.MethodPost, api+"/issues", object{"title": "Stays open"}, nil)
	c := newClient(t, forge.Gitea, url, g.WriteToken, g.Client)

	_, err := propose(t, newClient(t, forge.Gitea, url, g.ReadToken, g.Client), proposal(head, ""))
	wantFault(t, err, fault.ForgeForbidden, "write:repository")
	_, err = propose(t, newClient(t, forge.Gitea, url, "expired", g.Client), proposal(head, ""))
	wantFault(t, err, fault.ForgeAuthFailed, "")
	_, err = propose(t, c, proposal("unpushed", ""))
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
	_, err = propose(t, c, p)
	wantFault(t, err, fault.PullRequestClosed, "/pulls/2 was merged")
	var events []object
	if g.Call(t, http.MethodGet, api+"/issues/1/timeline", nil, &events); len(events) > 0 {
		t.Errorf("the pull request touched the issue: %v", events)
	}
}
