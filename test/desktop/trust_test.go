package desktop_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
)

// greetingServer serves a page that shows a header, and returns the settings with which a cluster reaches it.
func greetingServer(t *testing.T) []string {
	internet := rig.NewInternet(t)
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "<p>%s</p>", r.Header.Get("Greeting")) }))
	return internet.Env
}

func chromiumTrustsTheProxy(t *testing.T, c *cluster.Cluster) {
	const api = "api." + rig.Domain
	id := strings.TrimSpace(c.MustSlowly("", "sandbox", "create", "desktop", "--timeout", "1h", "--allow-out", api, "--inject", api+":Greeting=hello"))
	defer c.Must("sandbox", "delete", id)
	for _, step := range []struct{ source, setup string }{
		{"the policy", "export HOME=$(mktemp -d)"},
		{"the NSS database", "sudo rm /etc/chromium/policies/managed/zz-paddock.json"},
	} {
		page := c.MustSlowly("", "sandbox", "exec", id, "--user", "user", "--timeout", "10m", "--", "sh", "-c", step.setup+" && chromium --headless --dump-dom https://"+api)
		if !strings.Contains(page, "<p>hello</p>") {
			t.Errorf("with only %s, Chromium shows %.500q", step.source, page)
		}
	}
}
