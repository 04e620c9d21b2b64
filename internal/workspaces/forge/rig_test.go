package forge_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/test/mockforge"
)

func newClient(t *testing.T, kind forge.Kind, repository, token string, hc *http.Client) *forge.Client {
	t.Helper()
	c, err := forge.New(kind, repository, token, hc)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// eachMock runs test with a private repository on each mock, and a client that may write.
func eachMock(t *testing.T, test func(*testing.T, *mockforge.Server, *mockforge.Repo, *forge.Client)) {
	for kind, path := range map[forge.Kind]string{forge.GitHub: "acme/site", forge.GitLab: "acme/web/site"} {
		t.Run(string(kind), func(t *testing.T) {
			s := mockforge.New(t, string(kind))
			repo := s.Create(t, path, mockforge.Options{Private: true})
			test(t, s, repo, newClient(t, kind, repo.URL, s.WriteToken, s.Client))
		})
	}
}

func proposal(head, summary string) forge.Proposal {
	title, body := forge.Describe(forge.Report{RunID: "r1", Task: "Fix the footer", Summary: summary})
	return forge.Proposal{Head: head, Title: title, Body: body}
}

// propose opens the branch's pull request, or updates the one that it has.
func propose(t *testing.T, c *forge.Client, p forge.Proposal) (pr *forge.PullRequest, err error) {
	ctx := t.Context()
	if p.Number != 0 {
		pr, err = c.Get(ctx, p.Number)
	} else if pr, err = c.Find(ctx, p.Head, p.Since); pr == nil && err == nil {
		pr, err = c.Create(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	return pr, c.Update(ctx, pr, p.Body)
}

func ensure(t *testing.T, c *forge.Client, p forge.Proposal) *forge.PullRequest {
	t.Helper()
	pr, err := propose(t, c, p)
	if err != nil {
		t.Fatal(err)
	}
	return pr
}

// wantFault requires a code, and a text in the message or the remedy.
func wantFault(t *testing.T, err error, code *fault.Code, text string) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Errorf("got %v, want %s", err, code.Name)
	} else if d := fault.Describe(err); !strings.Contains(d.Message+"\n"+d.Remedy, text) {
		t.Errorf("%q is not in %q or %q", text, d.Message, d.Remedy)
	}
}

// handlerClient serves every request in memory, whatever its host.
func handlerClient(h http.HandlerFunc) *http.Client {
	return &http.Client{Transport: handlerTransport(h)}
}

type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}
