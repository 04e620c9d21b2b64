package forge_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/test/mockforge"
	"github.com/paddock-dev/paddock/test/service"
)

var change = map[string]string{"footer.html": "fixed\n"}

func TestBranchGetsOnePullRequest(t *testing.T) {
	eachMock(t, func(t *testing.T, s *mockforge.Server, repo *mockforge.Repo, c *forge.Client) {
		const head = "paddock/r1"
		repo.Commit(t, head, change)
		repo.Add(mockforge.Item{Title: "A fork's branch of the same name", Head: head, Fork: true})
		s.LoseNextCreate()
		pr := ensure(t, c, proposal(head, "first\n/merge"))
		if want := strings.TrimSuffix(repo.URL, ".git"); pr.Number != 2 || !pr.Draft || pr.Base != "main" || !strings.HasPrefix(pr.URL, want) {
			t.Fatalf("opened %+v", pr)
		}
		if again, err := c.Create(t.Context(), proposal(head, "x")); err != nil || again.Number != 2 {
			t.Errorf("a duplicate gave %+v, %v", again, err)
		}
		repo.Edit(2, func(p *mockforge.Item) { p.Title, p.Body = "Ready", "Mine\r\n\r\n"+p.Body })
		ensure(t, c, proposal(head, "second\r/close"))
		if p := repo.Pulls()[1]; p.Title != "Ready" || !strings.HasPrefix(p.Body, "Mine") || !strings.Contains(p.Body, "second") || strings.Contains(p.Body, "first") || p.Commands != nil {
			t.Errorf("after the update: %+v", p)
		}
		for _, state := range []string{"closed", "merged"} {
			repo.Edit(2, func(p *mockforge.Item) { p.State = state })
			pr, err := propose(t, c, proposal(head, "third"))
			wantFault(t, err, fault.PullRequestClosed, "/2 was "+state)
			if string(pr.State) != state || len(repo.Pulls()) != 2 {
				t.Errorf("state %s, and %d pull requests", pr.State, len(repo.Pulls()))
			}
		}
	})
}

func TestFindPrefersAnOpenOneOnAnyPage(t *testing.T) {
	eachMock(t, func(t *testing.T, _ *mockforge.Server, repo *mockforge.Repo, c *forge.Client) {
		want := repo.Add(mockforge.Item{Head: "a&b#c"})
		for range 230 {
			repo.Add(mockforge.Item{Head: "a&b#c", State: "closed"})
		}
		if pr, err := c.Find(t.Context(), "a&b#c", time.Time{}); err != nil || pr.URL != want {
			t.Errorf("found %+v, %v", pr, err)
		}
		if pr, err := c.Find(t.Context(), "other", time.Time{}); err != nil || pr != nil {
			t.Errorf("found %+v, %v", pr, err)
		}
	})
}

func TestRefusals(t *testing.T) {
	eachMock(t, func(t *testing.T, s *mockforge.Server, repo *mockforge.Repo, c *forge.Client) {
		repo.Commit(t, "work", change)
		try := func(url, token string, hc *http.Client) error {
			_, err := propose(t, newClient(t, forge.Kind(s.Kind), url, token, hc), proposal("work", ""))
			return err
		}
		wantFault(t, try(repo.URL, "expired", s.Client), fault.ForgeAuthFailed, "401")
		wantFault(t, try(repo.URL, s.ReadToken, s.Client), fault.ForgeForbidden, "to publish")
		wantFault(t, try(repo.URL, "", s.Client), fault.ForgeNotFound, "private repository")
		wantFault(t, try("https://"+s.Host+"/acme/typo", s.WriteToken, s.Client), fault.ForgeNotFound, "typo")
		wantFault(t, try(repo.URL, s.WriteToken, &http.Client{}), fault.CertificateUntrusted, "")
		_, err := propose(t, c, proposal("unpushed", ""))
		wantFault(t, err, fault.ForgeRejected, map[string]string{"github": "head invalid", "gitlab": "does not exist"}[s.Kind])
		s.RateLimit(90)
		err = try(repo.URL, s.WriteToken, s.Client)
		wantFault(t, err, fault.ForgeRateLimited, "retry in 1m30s")
		if pulls := repo.Pulls(); len(pulls) != 0 {
			t.Errorf("%d pull requests", len(pulls))
		}
	})
}

func TestGitHubSpecifics(t *testing.T) {
	s := mockforge.New(t, "github")
	repo := s.Create(t, "acme/site", mockforge.Options{NoDrafts: true})
	c := newClient(t, forge.GitHub, repo.URL, s.WriteToken, s.Client)
	service.Git(t, repo.Dir, "branch", "empty")
	_, err := propose(t, c, proposal("empty", ""))
	wantFault(t, err, fault.ForgeRejected, "No commits between main and empty")

	repo.Commit(t, "work", change)
	repo.Move("other/site")
	if pr := ensure(t, c, proposal("work", "")); pr.Draft || pr.Title != "Draft: Fix the footer" {
		t.Errorf("without drafts: %+v", pr)
	}
	repo.Edit(1, func(p *mockforge.Item) { p.State = "closed" })
	_, err = propose(t, c, proposal("work", ""))
	wantFault(t, err, fault.PullRequestClosed, "")
}

func TestMocksServeGit(t *testing.T) {
	s := mockforge.New(t, "gitlab")
	repo, dir := s.Create(t, "acme/web/site", mockforge.Options{Private: true, Protected: "main"}), t.TempDir()
	git := func(token, command string, args ...string) (string, error) {
		remote := strings.Replace(repo.URL, "//", "//git:"+token+"@", 1)
		cmd := exec.Command("git", append([]string{"-c", "http.postBuffer=65536", command, remote}, args...)...)
		cmd.Dir, cmd.Env = dir, []string{"GIT_SSL_CAINFO=" + s.CAFile, "GIT_TERMINAL_PROMPT=0", "PATH=" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := git(s.FetchToken, "clone", "."); err != nil {
		t.Fatal(out)
	}
	large := make([]byte, 200<<10) // for a chunked request
	rand.Read(large)
	if err := os.WriteFile(dir+"/large", large, 0o644); err != nil {
		t.Fatal(err)
	}
	service.Git(t, dir, "add", ".")
	service.Git(t, dir, "commit", "-m", "Work")
	for _, c := range [][3]string{
		{"wrong", "work", "Authentication failed"}, {s.ReadToken, "work", "403"}, {s.WriteToken, "main", "protected"}, {s.WriteToken, "work", "new branch"},
	} {
		if out, _ := git(c[0], "push", "HEAD:"+c[1]); !strings.Contains(out, c[2]) {
			t.Errorf("no %q in %s", c[2], out)
		}
	}
}

func TestAPIAddresses(t *testing.T) {
	for _, c := range []struct{ kind, repository, want string }{
		{"github", "https://GitHub.com:443/acme/site.git/", "https://api.github.com/repos/acme/site/pulls/7"},
		{"github", "https://acme.ghe.com/acme/site", "https://api.acme.ghe.com/repos/acme/site/pulls/7"},
		{"github", "https://me:pw@git.test:8443/acme/site?x#y", "https://git.test:8443/api/v3/repos/acme/site/pulls/7"},
		{"gitlab", "https://git.test/a/b/site.git", "https://git.test/api/v4/projects/a%2Fb%2Fsite/merge_requests/7"},
		{"gitlab", "https://git.test/gitlab/a/site.git", "https://git.test/gitlab/api/v4/projects/a%2Fsite/merge_requests/7"},
		{"forgejo", "https://git.test/x/y/acme/si%3Fte.git", "https://git.test/x/y/api/v1/repos/acme/si%3Fte/pulls/7"},
	} {
		hc := handlerClient(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.String() != c.want {
				http.NotFound(w, r)
				return
			}
			fmt.Fprint(w, `{"number": 7, "html_url": "javascript:alert(1)"}`)
		})
		if pr, err := newClient(t, forge.Kind(c.kind), c.repository, "", hc).Get(t.Context(), 7); err != nil || !strings.HasPrefix(pr.URL, "https://") {
			t.Errorf("%s: %+v, %v", c.repository, pr, err)
		}
	}
	for _, bad := range []string{"", "http://git.test/a/b", "git@git.test:a/b", "https://git.test/a", "https://git.test/a/b/c", "https://git.test/../b"} {
		_, err := forge.New(forge.GitHub, bad, "", http.DefaultClient)
		wantFault(t, err, fault.InvalidInput, "")
	}
}

func TestMisbehavingForge(t *testing.T) {
	const token = "secret-token"
	redirect := func(to string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, to, http.StatusFound) }
	}
	reply := func(status int, body string, header ...string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			if header != nil {
				w.Header().Set(header[0], header[1])
			}
			w.WriteHeader(status)
			fmt.Fprint(w, body)
		}
	}
	for name, c := range map[string]struct {
		serve http.HandlerFunc
		code  *fault.Code
		text  string
	}{
		"another host":    {redirect("https://other.test/" + token), fault.ForgeNotFound, "another host"},
		"another port":    {redirect("https://git.test:8443/"), fault.ForgeNotFound, "another host"},
		"plain HTTP":      {redirect("http://git.test/"), fault.ForgeNotFound, "plain HTTP"},
		"loop":            {redirect("/again?" + url.QueryEscape(token)), fault.ForgeUnavailable, "redirects"},
		"endless pages":   {reply(200, "[]", "Link", `<https://other.test/>; rel="next"`), fault.ForgeRejected, "too many"},
		"echo":            {reply(401, `{"message": "bad \u001b[2Jsecret-\u0000token\n`+strings.Repeat("x", 9000)+`"}`), fault.ForgeAuthFailed, "bad [token] x"},
		"login page":      {reply(200, "<html>"), fault.ForgeUnavailable, "not from the github API"},
		"huge":            {reply(200, strings.Repeat(" ", 17<<20)), fault.ForgeUnavailable, "larger than"},
		"outage":          {reply(503, "<html>"), fault.ForgeUnavailable, "503"},
		"secondary limit": {reply(403, `{"message": "You have exceeded a secondary rate limit."}`), fault.ForgeRateLimited, "retry in 1m0s"},
		"absurd delay":    {reply(429, "", "Retry-After", "9223372036854775807"), fault.ForgeRateLimited, "retry in 24h"},
	} {
		hc := handlerClient(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Scheme+r.URL.Host != "httpsgit.test" || r.Method != http.MethodGet {
				t.Errorf("%s: %s %s", name, r.Method, r.URL)
			}
			c.serve(w, r)
		})
		_, err := propose(t, newClient(t, forge.GitHub, "https://git.test/a/b", token, hc), proposal("work", ""))
		if wantFault(t, err, c.code, c.text); err != nil && (strings.Contains(err.Error(), token) || len(err.Error()) > 1000) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
