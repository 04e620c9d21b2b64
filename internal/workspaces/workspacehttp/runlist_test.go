package workspacehttp

import (
	"net/url"
	"slices"
	"strings"
	"testing"
)

// runIDs returns the IDs on all pages of a list of runs, read one at a time.
func (u user) runIDs(query string) (ids []string) {
	for after := ""; ; {
		page := u.get("/runs?limit=1&" + query + "&after=" + after).expect(200)
		if len(page.at("items").([]any)) > 0 {
			ids = append(ids, page.text("items.0.id"))
		}
		if after = page.text("nextCursor"); after == "" {
			return ids
		}
	}
}

func TestRunsAreSearched(t *testing.T) {
	onBothDatabases(t, func(t *testing.T, r *rig) {
		r.useDirectory()
		r.addAgent()
		start := func(prompt, name string) string {
			return r.admin.post("/runs", with(with(aTask, "prompt", prompt), "repositoryName", name)).expect(202, "repositoryName="+name).text("id")
		}
		footer := start("Fix the Footer", "shop")
		odd := start(`Reach 100% in a_b, <C:\x> and "it's" 页脚`, "blog")
		header := start("Fix the header Édition", "blog")
		for q, want := range map[string][]string{
			"":                     {header, odd, footer},
			"FIX":                  {header, footer},
			" blog\tfix ":          {header},
			footer[len(footer)-8:]: {footer},
			"%":                    {odd},
			"_":                    {odd},
			`<c:\x>`:               {odd},
			`"it's"`:               {odd},
			"页脚":                   {odd},
			"' OR ''='":            nil,
			"éDITION":              {header},
			"f%r":                  nil,
			"provisioning":         nil, // stored with each run, but not searched
			"Title":                nil,
		} {
			if got := r.admin.runIDs("q=" + url.QueryEscape(q)); !slices.Equal(got, want) {
				t.Errorf("q=%q: got %v, want %v", q, got, want)
			}
		}
		for _, q := range []string{"%00", "%ff", strings.Repeat("x", 257), strings.Repeat("x+", 33)} {
			r.admin.get("/runs?q="+q).expect(400, "params.field=q")
		}
		r.admin.post("/runs", with(aTask, "repositoryName", "two\nlines")).expect(400, "error.code=invalid_input")
	})
}

func TestRunsHaveCountsAndAnEnd(t *testing.T) {
	onBothStores(t, func(t *testing.T, r *rig) {
		r.addAgent()
		for history, want := range map[string]string{
			"{}\n" + `{"type":"changes","filesChanged":2,"insertions":3,"deletions":4}` + "\n": "=map[deletions:4 filesChanged:2 insertions:3]",
			`{"type":"changes","insertions":-1}`:                                               "=<nil>",
			`{"type":"changes","insertions":"many"}`:                                           "=<nil>",
			`{"type":"turnEnded","insertions":1}`:                                              "=<nil>",
		} {
			id := r.admin.post("/runs", with(aTask, "repositoryName", "shop")).expect(202, "endedAt=<nil>").text("id")
			r.deliver(r.startWork(), "bundle", history)
			list := r.admin.get("/runs").expect(200, "items.0.id="+id, "items.0.status=completed", "items.0.delivery.revision.changes"+want)
			if list.at("items.0.endedAt") == nil {
				t.Errorf("the run has no end: %s", list)
			}
		}
		r.admin.post("/runs", object{"prompt": "more", "resume": r.admin.runIDs("")[0]}).expect(202, "repositoryName=shop")
	})
}

func TestFailedRunsAreListed(t *testing.T) {
	r := newRig(t, sqlite(t))
	r.useDirectory()
	r.addAgent()
	var want []string
	for range 2 {
		want = slices.Insert(want, 0, r.admin.post("/runs", aTask).expect(202).text("id"))
		r.loseSandbox(r.startWork().Workspace)
		r.admin.post("/runs", aTask).expect(202)
		r.deliver(r.startWork(), "bundle", "history")
	}
	r.admin.post("/runs", aTask).expect(202)
	if got := r.admin.runIDs("show=failed"); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
