package builds

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

// An operator's prune removes all that the operator's own builds have left, and nothing of a tenant.
func TestPrune(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	request := func(r rig, alias, step string) client.BuildRequest {
		req := r.request("FROM IMAGE\nCOPY name /\nRUN " + step + "\n")
		req.Alias, req.Build.Context = alias, r.upload(map[string]string{"name": alias})
		return req
	}
	team := r.tenant("team", client.TenantQuota{})
	team.build(request(team, "eval-unused", "touch /a"))
	for _, alias := range []string{"eval-unused", "eval-used", "eval-shared", "kept"} {
		r.build(request(r, alias, "touch /a"))
	}
	r.Must("tpl", "share", "eval-shared")
	r.fail(request(r, "eval-failed", "exit 1"), "build_step_failed")
	abandoned := r.submit(request(r, "eval-abandoned", "sleep 600"))
	r.Eventually("the abandoned build's step", func() bool { return strings.Contains(r.log(abandoned), "running in sandbox") })
	user := strings.TrimSpace(r.Must("sandbox", "create", "eval-used"))

	if list := r.Must("tpl", "list"); !strings.Contains(list, "(eval-failed)") || !strings.Contains(list, "(eval-abandoned)") {
		t.Errorf("the list does not name the failed and the running build:\n%s", list)
	}

	expect := func(what string, r rig, templates int, cached bool) {
		t.Helper()
		list, err := r.api.ListTemplates(t.Context(), client.TemplateQuery{})
		r.check(err)
		limits, err := r.api.UploadLimits(t.Context())
		r.check(err)
		if len(list) != templates || (limits.UsedBytes > 0) != cached {
			t.Fatalf("%s: %d bytes are cached, and the templates are not %d: %+v", what, limits.UsedBytes, templates, list)
		}
	}
	for _, dryRun := range []string{"--dry-run=true", "--dry-run=false"} {
		expect("before "+dryRun, r, 7, true)
		if got := r.Try("tpl", "prune", "--alias-prefix", "eval-", dryRun); got.Code == 0 || !strings.Contains(got.Stderr, user) {
			t.Errorf("%s does not name the sandbox that keeps a template: %+v", dryRun, got)
		}
	}
	expect("after the prune", r, 4, false)
	expect("the tenant", team, 2, true)
	r.Must("sandbox", "exec", user, "--", "test", "-e", "/a")

	r.Must("sandbox", "delete", user)
	var pruned struct{ Templates []struct{ Alias string } }
	r.check(json.Unmarshal([]byte(r.Must("tpl", "prune", "--alias-prefix", "eval-", "-o", "json")), &pruned))
	if len(pruned.Templates) != 1 || pruned.Templates[0].Alias != "eval-used" {
		t.Errorf("the second prune removed %+v", pruned)
	}
	if again := r.build(request(r, "kept", "touch /a")); again.cached() != 0 {
		t.Errorf("a step was still cached:\n%s", again.log)
	}
}
