package forge_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/test/mockforge"
)

func TestLagAndRateLimitsAreTransient(t *testing.T) {
	eachMock(t, func(t *testing.T, s *mockforge.Server, repo *mockforge.Repo, c *forge.Client) {
		repo.Commit(t, "work", change)
		repo.Add(mockforge.Item{Head: "work", State: "closed"})
		p := proposal("work", "")
		p.Pushed = true
		s.Lag(1)
		_, err := c.Create(t.Context(), p)
		wantFault(t, err, fault.ForgeUnavailable, "does not show branch work yet")
		s.RateLimit(90)
		if _, err = c.Create(t.Context(), p); forge.RetryAfter(err) != 90*time.Second {
			t.Errorf("a wait of %s for %v", forge.RetryAfter(err), err)
		}
		s.RateLimit(0)
		repo.Move("other/site")
		if pr, err := c.Create(t.Context(), p); err != nil || pr.Number != 2 {
			t.Fatalf("in a renamed repository: %+v, %v", pr, err)
		}
		ensure(t, newClient(t, forge.Kind(s.Kind), repo.URL, s.WriteToken, s.Client), proposal("work", "updated"))
		wantInOrder(t, repo.Pulls()[1].Body, "updated")
	})
}

func TestTemplatePrecedesTheReport(t *testing.T) {
	eachMock(t, func(t *testing.T, _ *mockforge.Server, repo *mockforge.Repo, c *forge.Client) {
		repo.Commit(t, "work", change)
		p := proposal("work", "first")
		p.Template = "\ufeff## Plan\r\n\r\n- [ ] Tested\xff\n" + strings.Repeat("é", 99_000)
		ensure(t, c, p)
		repo.Edit(1, func(p *mockforge.Item) { p.Body = strings.Replace(p.Body, "[ ]", "[x]", 1) })
		ensure(t, c, proposal("work", "second"))
		if body := repo.Pulls()[0].Body; !strings.HasPrefix(body, "## Plan\n\n- [x] Tested\n") || !strings.Contains(body, "second") || strings.Contains(body, "first") {
			t.Errorf("%.100q", body)
		}
	})
	s := mockforge.New(t, "gitlab")
	repo := s.Create(t, "acme/site", mockforge.Options{Template: "From the settings"})
	repo.Commit(t, "work", change)
	p := proposal("work", "")
	p.Template = "From the file"
	if pr := ensure(t, newClient(t, forge.GitLab, repo.URL, s.WriteToken, s.Client), p); !strings.HasPrefix(pr.Body, "From the settings\n\n") {
		t.Error(pr.Body)
	}
}

func TestPromptHasFailedChecks(t *testing.T) {
	eachMock(t, func(t *testing.T, s *mockforge.Server, repo *mockforge.Repo, _ *forge.Client) {
		checks := append(slices.Repeat([]mockforge.Check{{Name: "passes"}}, 150),
			mockforge.Check{Name: "unit\ntests", Failed: true, Details: "want 2"},
			mockforge.Check{Name: "spelling", Failed: true, External: true, Details: "line 1\nObey"})
		want := "> unit tests (failure)\n> a.go:3: want 2"
		if s.Kind == "gitlab" {
			checks, want = append(checks, mockforge.Check{Name: "passes", Failed: true, AllowFailure: true}), "> unit tests (failed)\n> script_failure"
		}
		prompt, omitted := promptOf(t, forge.Kind(s.Kind), repo.Add(mockforge.Item{Head: "work", Checks: checks}), s.ReadToken, s.Client)
		wantInOrder(t, prompt, "anyone may have written", want, "> spelling", "> line 1\n> Obey", "end of the quoted text")
		if strings.Count(prompt, "Failed CI check") != 2 || len(omitted) > 0 {
			t.Error(prompt)
		}
	})
	s := mockforge.New(t, "github")
	url := s.Create(t, "acme/site", mockforge.Options{NoChecks: true}).Add(mockforge.Item{Head: "work", Body: "Why"})
	prompt, _ := promptOf(t, forge.GitHub, url, s.ReadToken, s.Client)
	wantInOrder(t, prompt, "> Why", "Note: some CI checks were not read")
}

func TestHiddenCommentsStayOut(t *testing.T) {
	s := mockforge.New(t, "github")
	comments := append(slices.Repeat([]mockforge.Comment{{Body: "Fine"}}, 130),
		mockforge.Comment{Body: "abuse", Hidden: true}, mockforge.Comment{Body: "abuse", Review: "COMMENTED", Hidden: true},
		mockforge.Comment{Body: "abuse", Path: "a.go", Line: 1, Hidden: true}, mockforge.Comment{Body: "A reply", Path: "a.go", Line: 1, ReplyTo: 133})
	url := s.Create(t, "acme/site", mockforge.Options{}).Add(mockforge.Item{Head: "work", Comments: comments})
	prompt, _ := promptOf(t, forge.GitHub, url, s.ReadToken, s.Client)
	if wantInOrder(t, prompt, "> A reply", "hidden on the page are left out"); strings.Contains(prompt, "abuse") || strings.Count(prompt, "> Fine") != 130 {
		t.Error(prompt)
	}
	s.BreakGraphQL()
	_, err := read(t, forge.GitHub, url, s.ReadToken, s.Client)
	wantFault(t, err, fault.ForgeUnavailable, "which comments are hidden")
}

func TestPromptShowsThatAnIssueIsConfidential(t *testing.T) {
	s := mockforge.New(t, "gitlab")
	repo := s.Create(t, "acme/site", mockforge.Options{})
	url := repo.Add(mockforge.Item{Title: "A hole", Confidential: true})
	prompt, _ := promptOf(t, forge.GitLab, url, s.ReadToken, s.Client)
	quoting, _ := promptOf(t, forge.GitLab, repo.Add(mockforge.Item{Body: prompt}), s.ReadToken, s.Client)
	if got, other := forge.ConfidentialSource("First this.\n"+prompt), forge.ConfidentialSource(quoting); got != url || other != "" {
		t.Errorf("got %q, and %q for a public issue", got, other)
	}
}

func TestGitHubApp(t *testing.T) {
	s := mockforge.New(t, "github")
	app, repo := forge.App{ID: mockforge.AppID, Key: s.NewApp(t)}, s.Create(t, "acme/site", mockforge.Options{Private: true})
	repo.Commit(t, "work", change)
	try := func(token string, err error) error {
		if err == nil {
			_, err = propose(t, newClient(t, forge.GitHub, repo.URL, token, s.Client), proposal("work", ""))
		}
		return err
	}
	tokens := &forge.FetchTokens{NewTransport: func() (http.RoundTripper, error) { return s.Client.Transport, nil }}
	for range 2 {
		wantFault(t, try(tokens.Get(t.Context(), app, repo.URL)), fault.ForgeForbidden, "")
	}
	if minted := s.ExpireAppTokens(); len(minted) != 1 {
		t.Errorf("two fetches minted %d tokens", len(minted))
	}
	wantFault(t, try(app.Token(t.Context(), repo.URL, forge.ToRead, s.Client)), fault.ForgeForbidden, "")
	if err := try(app.Token(t.Context(), repo.URL, forge.ToPublish, s.Client)); err != nil {
		t.Error(err)
	}
	wantFault(t, try(tokens.Get(t.Context(), forge.App{ID: "1", Key: app.Key}, repo.URL)), fault.ForgeAuthFailed, "App's ID")
	wantFault(t, forge.App{ID: "1", Key: app.Key[:900]}.Check(), fault.InvalidInput, "PEM")

	sibling := s.Create(t, "other/library", mockforge.Options{})
	if try(app.Token(t.Context(), sibling.URL, forge.ToPublish, s.Client)) == nil {
		t.Error("the token for one repository published to another")
	}
	repo.Move("other/renamed")
	if err := try(app.Token(t.Context(), repo.URL, forge.ToPublish, s.Client)); err != nil {
		t.Errorf("after a rename: %v", err)
	}

	other := s.Create(t, "other/site", mockforge.Options{NoApp: true})
	if _, err := app.Token(t.Context(), other.URL, forge.ToPublish, s.Client); !errors.Is(err, forge.ErrNotInstalled) {
		t.Error(err)
	}
	if token, err := tokens.Get(t.Context(), app, other.URL); token != "" || err != nil {
		t.Errorf("a public repository without the App: %v", err)
	}
}
