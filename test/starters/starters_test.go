// Package starters_test builds the starter templates from a mirror on loopback, and uses them.
package starters_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

func TestMissingStarterAndBadInput(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Options{})
	vars := rig.Env(t, c)
	for _, name := range []string{"base", "code-interpreter-v1", "desktop", "docker", "other"} {
		command := "`paddock tpl starter " + name + "`"
		if r := c.Try("sandbox", "create", name); r.Code == 0 || strings.Contains(r.Stderr, command) == (name == "other") {
			t.Errorf("sandbox create %s: status %d: %s", name, r.Code, r.Stderr)
		}
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, vars["E2B_API_URL"]+"/sandboxes", strings.NewReader(`{"templateID": "`+name+`"}`))
		req.Header = http.Header{"X-Api-Key": {vars["E2B_API_KEY"]}, "Content-Type": {"application/json"}}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound || strings.Contains(string(body), command) == (name == "other") {
			t.Errorf("E2B's create of %s: %d %s", name, resp.StatusCode, body)
		}
	}

	empty := httptest.NewServer(http.NotFoundHandler())
	defer empty.Close()
	for want, args := range map[string][]string{
		"choose base or code-interpreter-v1":  {"ubuntu"},
		"DEBIAN_MIRROR: a mirror is":          {"base", "--mirror", "/srv/debian"},
		"DEBIAN_SECURITY_MIRROR: a mirror is": {"base", "--security-mirror", "off"},
		dockerGrant:                           {"docker"},
		microVMGrant:                          {"docker", "--driver", "microvm"},
		"use runsc or microvm":                {"docker", "--driver", "oci"},
		"must be one of":                      {"base", "--driver", "kata"},
		"choose from java and r":              {"code-interpreter-v1", "--with", "R, go"},
		"--with r applies only to":            {"base", "--with", "build,r"},
		"choose build for compilers":          {"base", "--with", "gcc"},
		"HTTP status 404":                     {"base"},
	} {
		r := c.Try(append([]string{"tpl", "starter", "--mirror", empty.URL, "--security-mirror", "none"}, args...)...)
		if r.Code == 0 || !strings.Contains(r.Stderr, want) {
			t.Errorf("%q: status %d, want %q: %s", args, r.Code, want, r.Stderr)
		}
	}
}
