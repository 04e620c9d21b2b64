package runs

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockforge"
	"github.com/paddock-dev/paddock/test/service"
)

// publisher runs the commands of one repository.
type publisher struct {
	*cluster.Cluster
	t   *testing.T
	url string
}

// login stores the credential of a host.
func (p publisher) login(name, host, token string, flags ...string) {
	p.t.Helper()
	cmd := p.Command(append([]string{"credential", "add", name, "--host", host, "--password-stdin"}, flags...)...)
	cmd.Stdin = strings.NewReader(token)
	if r := p.Exec(cmd); r.Code != 0 {
		p.t.Fatal(r.Stderr)
	}
}

// run returns a run once it has ended and its publication, if any, has a result.
func (p publisher) run(script string, flags ...string) workspaces.Run {
	p.t.Helper()
	run, err := p.API.WaitPublication(p.t.Context(), p.Detach(script, append([]string{"--repo", p.url}, flags...)...))
	p.Check(err)
	return run
}

// published is run for a run that must end in a pull request.
func (p publisher) published(script string, flags ...string) workspaces.Run {
	p.t.Helper()
	run := p.run(script, flags...)
	if run.Publication == nil || run.Publication.State != "published" {
		text, _ := json.Marshal(run)
		p.t.Fatalf("the run was not published: %s\n%s", text, p.Output(run.ID))
	}
	return run
}

// refuses checks that a command fails and prints all of want.
func (p publisher) refuses(args []string, want ...string) (stderr string) {
	p.t.Helper()
	r := p.Try(args...)
	for _, text := range want {
		if r.Code == 0 || !strings.Contains(r.Stderr, text) {
			p.t.Fatalf("paddock %q: exit %d without %q\n%s%s", args, r.Code, text, r.Stdout, r.Stderr)
		}
	}
	return r.Stderr
}

func publishArgs(run workspaces.Run, flags ...string) []string {
	return append([]string{"run", "publish", run.ID}, flags...)
}

// mergeScript returns the command in the remedy of branch_diverged, as a script.
func mergeScript(t *testing.T, stderr string) string {
	t.Helper()
	_, rest, _ := strings.Cut(stderr, "--pr 'Run ")
	command, _, ok := strings.Cut(rest, ", and resolve")
	if !ok {
		t.Fatalf("the remedy has no command: %s", stderr)
	}
	return "run " + command
}

// mockRepo is a repository on a mock forge.
type mockRepo struct {
	publisher
	*mockforge.Repo
}

func (m mockRepo) git(args ...string) string { return service.Git(m.t, m.Repo.Dir, args...) }

// expect checks the number of pull requests, and that the repository has no other ref than main and their branches.
func (m mockRepo) expect(pulls int) []mockforge.Item {
	m.t.Helper()
	all, refs := m.Pulls(), strings.Fields(m.git("for-each-ref", "--format=%(refname)"))
	if len(all) != pulls || len(refs) != pulls+1 {
		m.t.Fatalf("want %d pull requests, got %+v and the refs %v", pulls, all, refs)
	}
	return all
}

func TestPublish(t *testing.T) {
	t.Parallel()
	hub, lab := mockforge.New(t, "github"), mockforge.New(t, "gitlab")
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, Env: []string{"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=" + hub.Host + "," + lab.Host}})
	on := func(t *testing.T, s *mockforge.Server, o mockforge.Options) mockRepo {
		o.Private = true
		repo := s.Create(t, "acme/"+filepath.Base(t.Name()), o)
		m := mockRepo{publisher{c.For(t), t, repo.URL}, repo}
		m.login(s.Kind, s.Host, s.WriteToken, "--forge", s.Kind, "--allow-push")
		return m
	}
	t.Run("journey", func(t *testing.T) { publishJourney(t, on(t, hub, mockforge.Options{})) })
	t.Run("refusals", func(t *testing.T) { publishRefusals(t, on(t, hub, mockforge.Options{}), hub) })
	t.Run("contents", func(t *testing.T) {
		publishContents(t, on(t, lab, mockforge.Options{Files: map[string]string{".gitlab-ci.yml": "old", "long.txt": strings.Repeat("line\n", 999)}}))
	})
	t.Run("from", func(t *testing.T) { issueToReview(t, on(t, hub, mockforge.Options{})) })
	t.Run("app", func(t *testing.T) {
		publishAsApp(t, on(t, hub, mockforge.Options{Committer: botEmail, Files: map[string]string{".github/PULL_REQUEST_TEMPLATE.md": "## Rollback plan\n"}}), hub)
	})
	t.Run("confidential", func(t *testing.T) {
		m := on(t, lab, mockforge.Options{Files: map[string]string{".gitlab/merge_request_templates/Default.md": "## Risk\n"}})
		m.git("config", "uploadpack.allowFilter", "true")
		publishConfidential(t, m, lab)
	})
	t.Run("crashes", func(t *testing.T) { publishCrashes(t, on(t, lab, mockforge.Options{})) })
	for _, token := range []string{hub.WriteToken, hub.ReadToken, lab.WriteToken} {
		if strings.Contains(c.Logs(), token) {
			t.Error("a log has a token")
		}
	}
}

func publishJourney(t *testing.T, m mockRepo) {
	clone, main := t.TempDir(), m.git("rev-parse", "main")
	service.Git(t, clone, "clone", "--quiet", m.Repo.Dir, ".")
	m.refuses(m.RunArgs("x", "--repo", clone, "--pr"), "invalid_input", "origin")
	service.Git(t, clone, "remote", "set-url", "origin", m.URL)
	out := m.Must(m.RunArgs("write a.txt one\nrun git push origin HEAD:refs/heads/mine; git tag v9; true\nsay All done, @alice", "--repo", clone, "--pr")...)
	service.Git(t, clone, "commit", "--allow-empty", "-m", "Local")
	m.refuses(m.RunArgs("x", "--repo", clone, "--pr"), "invalid_input", "push your branch first")
	var first workspaces.Run
	for run := range m.API.Runs(t.Context()) {
		first = run
		break
	}
	pr, branch := m.expect(1)[0], first.Publication.Branch
	if !strings.Contains(out, "Pull request: "+first.Publication.URL) || !strings.Contains(m.Must("run", "info", first.ID), first.Publication.URL) ||
		!pr.Draft || pr.Head != branch || pr.Base != "main" || !strings.Contains(pr.Body, "write a.txt one") || strings.Count(pr.Body, "All done") != 2 ||
		m.git("show", branch+":a.txt") != "one" {
		t.Fatalf("%s\n%+v", out, pr)
	}

	// The agent may rewrite its own commits, but not a person's.
	amended := m.published("run echo two > a.txt && git commit -qa --amend -m Amended", "--resume", first.ID)
	if got := m.git("log", "--format=%s", "main.."+branch); got != "Amended" || !strings.Contains(m.expect(1)[0].Body, "Follow-up: run echo two") {
		t.Fatalf("the branch has %q, and the pull request is %+v", got, m.Pulls())
	}
	theirs := m.Commit(t, branch, map[string]string{"review.txt": "mine"})
	pulled := m.published("run git pull -q --ff-only origin "+branch, "--resume", amended.ID) // ends at their commit
	m.refuses([]string{"run", "wait", m.run("run git reset -q --hard HEAD^ && echo c > c.txt", "--resume", pulled.ID).ID}, "branch_diverged", theirs[:12])
	behind := m.run("write b.txt b", "--resume", amended.ID)
	stderr := m.refuses([]string{"run", "wait", behind.ID}, "branch_diverged", theirs[:12], "--resume "+behind.ID)
	merged := m.published(mergeScript(t, stderr), "--resume", behind.ID, "--pr")
	dropped := m.run("run git reset -q --soft origin/main && git commit -qm Squashed", "--resume", merged.ID)
	m.refuses(publishArgs(dropped), "branch_diverged", theirs[:12])
	if m.expect(1); m.git("rev-parse", branch) != merged.Publication.CommitID || m.git("show", branch+":review.txt", branch+":b.txt") != "mineb" {
		t.Fatal("the branch is not at the merge")
	}

	m.Edit(1, func(pr *mockforge.Item) { pr.State = "merged" })
	m.refuses(publishArgs(dropped), "pull_request_closed", "--new-branch")
	for range 2 {
		m.Must(publishArgs(dropped, "--new-branch")...)
	}
	if m.expect(2); m.git("rev-parse", "main") != main || m.git("rev-parse", branch) != merged.Publication.CommitID {
		t.Fatal("another branch has moved")
	}
}

func publishRefusals(t *testing.T, m mockRepo, s *mockforge.Server) {
	m.refuses(m.RunArgs("x", "--pr", "-n", "2"), "invalid_input")
	m.refuses([]string{"run", "wait", m.run("say nothing", "--pr").ID}, "nothing_to_publish")
	m.login(s.Kind, s.Host, s.WriteToken)
	m.refuses(m.RunArgs("x", "--repo", m.URL, "--pr"), "push_not_allowed", "--allow-push")
	run := m.run("write a.txt one")
	m.refuses(publishArgs(run), "push_not_allowed")
	m.login(s.Kind, s.Host, s.ReadToken, "--forge", s.Kind, "--allow-push")
	m.refuses(publishArgs(run), "push_denied", "HTTP 403")
	m.login(s.Kind, s.Host, s.WriteToken, "--forge", s.Kind, "--allow-push")
	s.RateLimit(2 * 60 * 60) // too long to wait for
	m.refuses(publishArgs(run), "forge_rate_limited")
	s.RateLimit(0)
	hook := filepath.Join(m.Repo.Dir, "hooks", "pre-receive")
	m.Check(os.MkdirAll(filepath.Dir(hook), 0o755))
	m.Check(os.WriteFile(hook, []byte("#!/bin/sh\necho 'commits must be signed'; exit 1\n"), 0o755))
	m.refuses(publishArgs(run), "push_rejected", "commits must be signed")
	m.expect(0)
	m.Check(os.Remove(hook))

	s.LoseNextCreate()
	var requests sync.WaitGroup
	for range 4 {
		requests.Go(func() {
			if _, err := m.API.PublishRun(t.Context(), run.ID, workspaces.PublishRequest{}); err != nil {
				t.Error(err)
			}
		})
	}
	requests.Wait()
	m.Check(json.Unmarshal([]byte(m.Must(publishArgs(run, "-o", "json")...)), &run))
	if p := run.Publication; m.expect(1)[0].Number != int(p.Number) || p.State != "published" || p.CommitID != m.git("rev-parse", p.Branch) {
		t.Fatalf("%+v", p)
	}
}

func publishContents(t *testing.T, m mockRepo) {
	m.git("config", "uploadpack.allowFilter", "true")
	stashed := m.run("run echo hidden > long.txt && git stash -q", "--pr")
	m.refuses(publishArgs(stashed), "nothing_to_publish")

	// A change that someone else makes to CI configuration is not the run's.
	edited := m.run("run echo more >> long.txt", "--resume", stashed.ID, "--pr=false")
	m.Commit(t, "main", map[string]string{".gitlab-ci.yml": "new"})
	resumed := m.published("write b.txt b", "--resume", edited.ID, "--pr")
	if edited.Publication != nil || strings.Contains(m.git("cat-file", "--batch-all-objects", "--batch"), "hidden") {
		t.Fatalf("the stash reached the forge, or --pr=false was ignored: %+v", edited.Publication)
	}

	ci := m.run("run git merge -q origin/main && mkdir -p .forgejo/workflows && echo x > .forgejo/workflows/x.yml", "--resume", resumed.ID)
	stderr := m.refuses(publishArgs(ci), "ci_change_not_allowed", ".forgejo/workflows/x.yml", ci.ID+" --allow-ci-changes")
	if strings.Contains(stderr, ".gitlab-ci.yml") || m.git("rev-parse", ci.Publication.Branch) != resumed.Publication.CommitID {
		t.Fatalf("the branch has moved, or the error names too much: %s", stderr)
	}
	m.Must(publishArgs(ci, "--allow-ci-changes")...)
	m.published("write c.txt c", "--resume", ci.ID)
	m.expect(1)
}

func publishCrashes(t *testing.T, m mockRepo) {
	run := m.run("write a.txt one")
	m.WaitDone(run.ID)
	m.Stop("cloud")
	for i, point := range []string{"publish.pushed", "publish.opened"} {
		cloud := m.Spawn("cloud", "cloud", fail.Variable+"="+point+"=crash", "CLOUD_CONTROL_LEASE_TIME=5s")
		if i == 0 {
			once := workspaces.New(m.CloudURL, m.APIKey, "default", workspaces.WithRetryTime(0))
			m.Eventually("the request", func() bool {
				_, err := once.PublishRun(t.Context(), run.ID, workspaces.PublishRequest{})
				return err == nil || !cloud.Running()
			})
		}
		m.Eventually("a crash at "+point, func() bool { return !cloud.Running() })
		if len(m.Pulls()) != i {
			t.Fatalf("after %s: %+v", point, m.Pulls())
		}
	}
	m.Spawn("cloud", "cloud")
	m.WaitReady()
	if out := m.Must("run", "wait", run.ID); !strings.Contains(out, "/-/merge_requests/1\n") {
		t.Fatal(out)
	}
	m.expect(1)
}
