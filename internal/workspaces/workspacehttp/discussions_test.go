package workspacehttp

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// cannedForge serves pull requests of Gitea in memory: 1 is open, 2 is from a fork, 3 is merged, 5 was
// pushed to refs/for/main, and any other fails.
type cannedForge struct{}

func (cannedForge) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	number := strings.TrimPrefix(r.URL.Path, "/api/v1/repos/acme/app/pulls/")
	switch more, ok := map[string]string{"1": `{}`, "2": `{"id": 2}`, "3": `{}}, "merged_at": "now", "other": {`}[number]; {
	case ok:
		fmt.Fprintf(w, `{"number": %s, "base": {"ref": "main"}, "head": {"ref": "paddock/1234", "sha": "abc", "repo": %s}}`, number, more)
	case number == "5":
		fmt.Fprint(w, `{"number": 5, "base": {"ref": "main", "repo": {"id": 1}}, "head": {"label": "", "ref": "refs/pull/5/head", "sha": "abc", "repo": {"id": 1}}}`)
	case strings.HasSuffix(r.URL.Path, "/status"):
		fmt.Fprint(w, `{"statuses": null}`)
	case r.URL.Query().Has("page"):
		fmt.Fprint(w, "[]")
	default:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	return w.Result(), nil
}

func exerciseDrafts(r *rig) {
	draft := func(page string) reply {
		return r.bob.post("/run-drafts", object{"from": "https://git.invalid/acme/app/" + page})
	}
	draft("pulls/1").expect(200, "repository=https://git.invalid/acme/app.git", "ref=paddock/1234", "resume=<nil>", "warnings.#=0")
	draft("pulls/2").expect(200, "ref=main", "warnings.#=1")
	draft("pulls/3").expect(200, "ref=main", "warnings.#=1")
	draft("pulls/4").expect(424, "code=forge_unavailable")
	draft("pulls/5").expect(200, "ref=main", "warnings.#=1")
	draft("issues/1").expect(400, "code=invalid_input")
	draft("wiki").expect(400, "params.field=from")
	r.bob.post("/run-drafts", object{"from": "https://git.invalid/acme/app/pulls/1", "credential": "none"}).expect(404)
}

func TestBranchRunsAreTheTenantsOwn(t *testing.T) {
	onBothDatabases(t, func(t *testing.T, r *rig) {
		r.addAgent()
		r.eve.in("").post("", object{"name": "Other", "slug": "other"}).expect(201)
		r.admin.send("PUT", "/credentials/push", object{"host": "git.invalid", "password": "p", "forge": "gitea", "allowPush": true}).expect(200)
		run := r.admin.post("/runs", with(aTask, "publish", object{})).expect(202)
		for _, c := range []struct {
			tenant, user, repository string
			found                    bool
		}{
			{"default", "admin", "https://GIT.invalid/app", true},
			{"default", "admin", "https://git.invalid/other.git", false},
			{"other", "eve", "https://git.invalid/app.git", false},
		} {
			caller := cloud.Caller{Tenant: tenant.IDOf(c.tenant), User: workspace.UserID(c.user)}
			runs, err := cloud.DoRequest(t.Context(), r.store, caller, cloud.FindBranchRuns{Repository: c.repository, Branch: run.text("publication.branch")})
			if err != nil || runs.Last != nil || (runs.Pending != nil) != c.found {
				t.Errorf("%+v: %+v, %v", c, runs, err)
			}
		}
	})
}
