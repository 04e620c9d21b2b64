package workspacehttp

import (
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

// A user is a credential's subject, so all that a first login stores is a
// tenant and its first member.
func TestTwentyConcurrentFirstLoginsCreateOneUser(t *testing.T) {
	onBothDatabases(t, func(t *testing.T, r *rig) {
		got := concurrently(20, func(int) reply { return r.eve.in("").post("", object{"name": "Other", "slug": "other"}) })
		if len(got[201]) != 1 || len(got[409]) != 19 {
			t.Fatal(got)
		}
		for _, a := range got[409] {
			a.expect(409, "code=already_exists")
		}
		r.eve.get("/members").expect(200, "items.#=1", "items.0.userId=eve", "items.0.role=admin")
	})
}

func TestSixteenConcurrentIdempotentPostsCreateOneProject(t *testing.T) {
	onBothDatabases(t, func(t *testing.T, r *rig) {
		u := r.admin.with(headerKey, "once")
		got := concurrently(16, func(int) reply { return u.post("/projects", aProject) })
		if len(got[202]) != 16 {
			t.Fatal(got)
		}
		id := u.get("/projects").expect(200, "items.#=1").text("items.0.id")
		for _, a := range got[202] {
			a.expect(202, "resource.id="+id)
		}
		// Repeat with a versioned request, whose version is stale once the first one succeeds.
		r.finishOperations()
		body := u.version("/projects/" + id)
		got = concurrently(16, func(int) reply { return u.with(headerKey, "delete").send("DELETE", "/projects/"+id, body) })
		if len(got[202]) != 16 {
			t.Fatal(got)
		}
	})
}

func TestLastAdminGuard(t *testing.T) {
	onBothDatabases(t, func(t *testing.T, r *rig) {
		r.admin.send("PUT", "/members/admin", object{"role": "member"}).expect(409, "code=last_admin")
		r.admin.send("PUT", "/members/admin", object{"role": "admin", "status": "disabled"}).expect(409, "code=last_admin")
		r.addBob("admin")
		got := concurrently(2, func(i int) reply { // each demotes the other
			return []user{r.admin, r.bob}[i].send("PUT", "/members/"+[]string{"bob", "admin"}[i], object{"role": "member"})
		})
		if len(got[200]) != 1 || len(got[403]) != 1 {
			t.Fatal(got)
		}
	})
}

func TestTenantIsolation(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.selectAgent()
	r.addAgent()
	project, w := r.readyProject()
	run := r.admin.post("/issues/1/runs", aRun(project)).expect(202).text("id")
	r.eve.in("").post("", object{"name": "Third", "slug": "third"}).expect(403, "code=tenant_forbidden")
	r.eve.in("").post("", object{"name": "Other", "slug": "other"}).expect(201)
	r.admin.send("PUT", "/members/eve", object{"role": "admin"}).expect(200) // her key still confines her

	ids := strings.NewReplacer("{project}", path.Base(project), "{workspace}", path.Base(w), "{run}", run, "{space}", "default",
		"{operation}", r.admin.get(project+"/operations").text("items.0.id"))
	bodies := map[string]any{
		"runs": aRun(project), "{user}": object{"role": "admin"}, "plugins": object{"pluginVersion": "1"},
		"run-drafts": object{"from": "https://forge.test/acme/site/issues/1"},
	}
	for _, rt := range routes() {
		below, inTenant := strings.CutPrefix(rt.Path, tenantPath)
		if !inTenant || below == "/clones" {
			continue
		}
		at, body := ids.Replace(below), bodies[path.Base(below)]
		if body == nil || below == "/runs" {
			body = ""
		}
		r.eve.in("default").send(rt.Method, at, body).expect(403, "code=tenant_forbidden")
		r.bob.send(rt.Method, at, body).expect(404, "code=not_found") // not a member
		if at != below {                                              // another tenant's IDs under her own tenant
			r.eve.send(rt.Method, at, body).expect(404, "code=not_found")
		}
	}
	r.eve.post("/issues/1/runs", aRun(project)).expect(404)
	for _, list := range []string{"/projects", "/runs", "/models", "/agents", "/issues/1/runs", "/spaces/other/plugins", "/spaces/other/plugins/catalog"} {
		r.eve.get(list).expect(200, "items.#=0")
	}
}

func TestUserWithoutATenantCannotTakeASlug(t *testing.T) {
	r := &request{principal: identity{user: "mallory"}}
	createTenant(r, CreateTenantRequest{Name: "Other", Slug: "other"})
	if !errors.Is(r.err, fault.TenantForbidden) {
		t.Fatalf("got %v, want tenant_forbidden", r.err)
	}
}
