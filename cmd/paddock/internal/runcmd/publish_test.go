package runcmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestPublicationMessages(t *testing.T) {
	t.Setenv("PADDOCK_ADDRESS", "")
	id := strings.Repeat("a", idLength)
	const saved = `"delivery":{"revision":{}},`
	for name, c := range map[string]struct {
		args, run, unwanted string
		want                []string
	}{
		"the check and the publication fail": {
			args: "wait", want: []string{"check_failed", "paddock run logs", "branch_diverged", "merge it"},
			run: saved + `"status":"completed","check":"false","checkResult":{"state":"failed","exitCode":1},` +
				`"publication":{"state":"failed","error":{"code":"branch_diverged","remedy":"merge it"}}`,
		},
		"the run fails with work": {
			args: "wait", want: []string{"run_timed_out", "paddock run publish r"}, unwanted: "state_conflict",
			run: saved + `"status":"failed","error":{"code":"run_timed_out"},"publication":{"state":"failed","error":{"code":"state_conflict"}}`,
		},
		"the run fails without work": {
			args: "wait", want: []string{"address_forbidden", "Not published"}, unwanted: "nothing_to_publish",
			run: `"status":"failed","error":{"code":"address_forbidden"},"publication":{"state":"failed","error":{"code":"nothing_to_publish"}}`,
		},
		"a new branch for a published run": {
			args: "publish --new-branch", want: []string{"already published", "/pulls/1"},
			run: saved + `"status":"completed","publication":{"state":"published","url":"https://127.0.0.1/a/b/pulls/1"}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				format := "%s"
				if strings.HasSuffix(r.URL.Path, "/events") {
					w.Header().Set("Content-Type", "text/event-stream")
					format = "event: run\ndata: %s\n\n"
				}
				fmt.Fprintf(w, format, `{"id":"r","phase":"done",`+c.run+"}")
			}))
			defer server.Close()
			var out strings.Builder
			args := append([]string{"run", "--cloud-address", server.URL, "--data-dir", t.TempDir(), "-o", "table"}, strings.Fields(c.args+" "+id)...)
			paddock.Exec(t.Context(), args, strings.NewReader(""), &out, &out)
			for _, want := range c.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("%q is missing:\n%s", want, &out)
				}
			}
			if c.unwanted != "" && strings.Contains(out.String(), c.unwanted) {
				t.Errorf("%q is reported:\n%s", c.unwanted, &out)
			}
		})
	}
}
