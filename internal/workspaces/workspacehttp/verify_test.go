package workspacehttp

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// atRoot returns u for paths outside any tenant.
func (u user) atRoot() user {
	u.base = ""
	return u
}

// verifies compares the findings on all pages with want.
func (r *rig) verifies(quick bool, want string) {
	r.t.Helper()
	var got []string
	for cursor, first := "", true; first || cursor != ""; first = false {
		var page client.VerifyPage
		check(r.t, json.Unmarshal(r.admin.atRoot().get(fmt.Sprint("/api/v1/verify?quick=", quick, "&cursor=", cursor)).expect(200).Body.Bytes(), &page))
		for _, f := range page.Findings {
			got = append(got, f.Status+" "+f.Kind+" of "+f.Tenant)
		}
		cursor = page.Cursor
	}
	if strings.Join(got, ", ") != want {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func TestVerifyFindsLostAndAlteredObjects(t *testing.T) {
	test := func(t *testing.T, r *rig) {
		ctx, objects := t.Context(), r.store.Files.Store
		r.selectAgent()
		project, _ := r.readyProject()
		run := "/runs/" + r.admin.post("/issues/1/runs", aRun(project)).expect(202).text("id")
		r.deliver(r.startWork(), "bundle", "history")
		for i := range 10 { // more than a batch
			content := fmt.Sprint("agent", i)
			r.admin.send("PUT", "/uploads/"+sha256Of(content), content).expect(201)
		}
		r.admin.send("PUT", "/agents/mine", object{"version": "1", "sha256": sha256Of("agent0")}).expect(200)
		r.verifies(false, "")

		each := func(change func(key string, i blob.Info) error) {
			for _, dir := range []string{"revisions/", "uploads/"} {
				check(t, objects.List(ctx, dir+string(tenant.IDOf("default")), change))
			}
		}
		each(func(key string, i blob.Info) error {
			other := strings.Repeat("x", int(i.Size))
			return objects.Put(ctx, blob.Object{Key: key, Size: uint64(i.Size), SHA256: sha256Of(other)}, strings.NewReader(other))
		})
		r.verifies(true, "")
		r.verifies(false, "AT_RISK run of default"+strings.Repeat(", AT_RISK upload of default", 10))
		each(func(key string, _ blob.Info) error { return objects.Remove(ctx, key) })
		r.verifies(true, "AT_RISK run of default, AT_RISK agent of default")
		r.admin.send("DELETE", run, r.admin.version(run)).expect(202)
		r.verifies(false, "AT_RISK agent of default")
		if objects.Backend() == "dir" {
			check(t, os.RemoveAll(objects.Location("")))
			r.verifies(true, "UNCHECKED agent of default")
		}

		r.eve.atRoot().get("/api/v1/verify").expect(403)
		r.admin.atRoot().get("/api/v1/verify?cursor=other").expect(400)
	}
	onBothStores(t, test)
	onBothDatabases(t, func(t *testing.T, r *rig) { r.useDirectory(); test(t, r) })
}
