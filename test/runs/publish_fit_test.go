package runs

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/mockforge"
)

// publishAsApp publishes with a GitHub App to a repository that has a template, a rule for committers and
// a branch named paddock.
func publishAsApp(t *testing.T, m mockRepo, s *mockforge.Server) {
	key := s.NewApp(t)
	m.login(s.Kind, s.Host, key, "--forge", s.Kind, "--allow-push", "--app-id", mockforge.AppID, "--committer", "site[bot] <"+botEmail+">")
	m.git("branch", "paddock")
	run := m.run("run echo '@agent' > .github/PULL_REQUEST_TEMPLATE.md && git commit -qam Edit\nwrite a.txt one")
	s.ExpireAppTokens()
	s.Throttle(1)
	m.Must(publishArgs(run)...)
	pr := m.Pulls()[0]
	if !strings.HasPrefix(pr.Body, "## Rollback plan\n") || pr.Head != "paddock-"+run.ID[len(run.ID)-8:] ||
		m.git("log", "--format=%ae %ce", "main.."+pr.Head) != run.GitEmail+" "+botEmail+"\n"+run.GitEmail+" "+botEmail {
		t.Fatalf("%+v\n%s", pr, m.git("log", "--format=fuller", pr.Head))
	}
	if draft := m.Try("run", "--from", m.Add(mockforge.Item{Title: "Next"}), "--pr", "--pr-branch", "a..b"); !strings.Contains(draft.Stderr, "branch is not valid") {
		t.Errorf("the App did not read the issue, or a bad name was accepted: %s", draft.Stderr)
	}
	for _, secret := range append(s.ExpireAppTokens(), strings.Split(key, "\n")[1]) {
		if strings.Contains(m.Logs()+m.Must("credential", "list", "-o", "json"), secret) {
			t.Error("a log or a response has a secret")
		}
	}
}

const botEmail = "1+site[bot]@users.noreply.localhost"

// publishConfidential publishes a confidential issue's run to a chosen branch of a GitLab project that
// was renamed and lags.
func publishConfidential(t *testing.T, m mockRepo, s *mockforge.Server) {
	issue := m.Add(mockforge.Item{Title: "A hole", Confidential: true})
	m.Add(mockforge.Item{Head: "fix/hole", State: "merged"}) // the name was used before
	m.refuses([]string{"run", "--from", issue, "--pr"}, "confidential_source", "--allow-confidential")
	run := m.run("write a.txt one", "--from", issue)
	m.refuses(publishArgs(run), "confidential_source")
	m.refuses(m.RunArgs("x", "--repo", m.URL, "--resume", run.ID, "--pr"), "confidential_source")

	main := m.git("rev-parse", "main")
	m.refuses(publishArgs(run, "--allow-confidential", "--branch", "main"), "branch_taken", run.ID+" --branch NAME")
	m.refuses(publishArgs(run, "--branch", "main/hole"), "branch_taken")
	m.Move("other/renamed")
	s.Lag(1)
	m.Must(publishArgs(run, "--branch", "fix/hole")...)
	m.refuses(publishArgs(run, "--branch", "other"), "state_conflict")
	next := m.published("write b.txt b", "--from", strings.Replace(issue, "issues/1", "merge_requests/3", 1), "--resume", run.ID, "--pr")
	pulls := m.Pulls()
	if len(pulls) != 2 || !strings.HasPrefix(pulls[1].Body, "## Risk\n") || m.git("rev-parse", "fix/hole", "main") != next.Publication.CommitID+"\n"+main {
		t.Fatalf("%+v\n%s", pulls, m.git("for-each-ref"))
	}
}
