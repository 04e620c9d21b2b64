package runs

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func TestPublishToGitea(t *testing.T) {
	t.Parallel()
	g := service.NewGitea(t)
	c := cluster.New(t, cluster.Options{Env: []string{"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=" + g.Host, "PADDOCK_CONTROLLER_UPSTREAM_CA_FILE=" + g.CAFile}})
	p := publisher{c, t, g.Create(t, "site", true, map[string]string{
		".gitattributes": "*.bin filter=lfs -text\n", "long.txt": strings.Repeat("line\n", 999),
		".gitea/PULL_REQUEST_TEMPLATE.md": "---\nname: Change\nabout: Any\n---\n## Rollback plan\n",
	})}
	api := "/repos/" + g.Username + "/site"
	type pull struct {
		Title, Body string
		Draft       bool
		Head        struct{ SHA string }
	}
	pulls := func(want int) (all []pull) {
		t.Helper()
		if g.Call(t, http.MethodGet, api+"/pulls?state=all", nil, &all); len(all) != want {
			t.Fatalf("want %d pull requests, got %+v", want, all)
		}
		return all
	}
	file := func(branch, path string) string {
		var content []byte
		g.Call(t, http.MethodGet, api+"/media/"+path+"?ref="+branch, nil, &content)
		return string(content)
	}

	p.login("forge", g.Host, g.ReadToken, "--forge", "forgejo", "--allow-push")
	first := p.run("Fix the footer\nrun echo more >> long.txt\nwrite logo.bin pixels\nmodel hello\nsay Done, @person", "--check", "grep more long.txt")
	p.refuses(publishArgs(first), "push_denied")
	p.login("forge", g.Host, g.WriteToken, "--forge", "gitea", "--allow-push")
	g.Call(t, http.MethodPost, api+"/branch_protections", map[string]any{"rule_name": "paddock/*"}, nil)
	p.refuses(publishArgs(first), "push_rejected", "protected branch")
	g.Call(t, http.MethodDelete, api+"/branch_protections/paddock%2F*", nil, nil)
	url, branch := p.Must(publishArgs(first)...), "paddock/"+first.ID[len(first.ID)-8:]
	if again := p.Must(publishArgs(first)...); again != url || url != g.URL+"/"+g.Username+"/site/pulls/1\n" {
		t.Fatalf("published at %q, then at %q", url, again)
	}
	pr := pulls(1)[0]
	for _, want := range []string{"Fix the footer", "Check: passed", fmt.Sprintf("%d in, %d out", first.Usage.InputTokens, first.Usage.OutputTokens)} {
		if !strings.Contains(pr.Body, want) {
			t.Errorf("the description lacks %q:\n%s", want, pr.Body)
		}
	}
	if !pr.Draft || !strings.HasPrefix(pr.Body, "## Rollback plan\n") || pr.Title != "WIP: Fix the footer" || pr.Head.SHA != first.Delivery.Revision.FinalCommitID || file(branch, "logo.bin") != "pixels\n" {
		t.Fatalf("%+v, with the LFS file %q", pr, file(branch, "logo.bin"))
	}

	g.Commit(t, "site", branch, branch, map[string]string{"review.txt": "mine"})
	behind := p.run("write b.txt b", "--resume", first.ID)
	merged := p.published(mergeScript(t, p.refuses(publishArgs(behind), "branch_diverged")), "--resume", behind.ID, "--pr")
	if got := file(branch, "review.txt") + file(branch, "b.txt"); got != "mineb\n" || !strings.Contains(pulls(1)[0].Body, "git pull") {
		t.Fatalf("the branch has %q, and the pull request is %+v", got, pulls(1))
	}

	g.Call(t, http.MethodPatch, api+"/pulls/1", map[string]any{"state": "closed"}, nil)
	ci := p.run("run mkdir -p .gitea/workflows && echo x > .gitea/workflows/x.yaml", "--resume", merged.ID)
	p.refuses([]string{"run", "wait", ci.ID}, "pull_request_closed")
	p.refuses(publishArgs(ci, "--new-branch"), "ci_change_not_allowed", ".gitea/workflows/x.yaml")
	p.Must(publishArgs(ci, "--new-branch", "--allow-ci-changes")...)
	pulls(2)

	// Neither a pointer nor a submodule may dangle.
	pointer := p.run("run printf 'version https://git-lfs.github.com/spec/v1\\noid sha256:%064d\\nsize 5\\n' 7 > lost.bin", "--pr")
	p.refuses(publishArgs(pointer), "revision_not_publishable", "content of LFS object")
	submodule := p.run("run git init -q lib && git -C lib commit -q --allow-empty -m Start && git config -f .gitmodules submodule.lib.path lib && "+
		"git config -f .gitmodules submodule.lib.url ../lib.git && git add . && git commit -qm Add", "--pr")
	p.refuses(publishArgs(submodule), "revision_not_publishable", "submodule lib")
	pulls(2)
}
