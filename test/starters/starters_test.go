// Package starters_test builds the starter templates from a mirror on loopback, and uses them.
package starters_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/runs/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// build runs `paddock tpl starter` with the packages that setup.sh has cached.
func build(t *testing.T, c *cluster.Cluster, name string) {
	t.Helper()
	script := exec.CommandContext(t.Context(), service.Tool("..", "scripts", "debian-mirror.sh"))
	script.Stderr = os.Stderr
	dir, err := script.Output()
	if err != nil {
		t.Fatalf("Debian's packages are missing: run make setup: %v", err)
	}
	mirror := httptest.NewServer(http.FileServer(http.Dir(strings.TrimSpace(string(dir)))))
	defer mirror.Close()
	usual := c.Command("tpl", "starter", name, "--mirror", mirror.URL, "--security-mirror", "none")
	cmd := exec.CommandContext(t.Context(), usual.Path, usual.Args[1:]...) // it may outlast cluster.Patience
	cmd.Env = append(usual.Environ(), "PATH="+t.TempDir())                 // no dpkg, apt or gpg
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatalf("tpl starter %s: %v", name, err)
	}
}

func TestMissingStarterAndBadInput(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Options{})
	vars := rig.Env(t, c)
	for _, name := range []string{"base", "code-interpreter-v1", "other"} {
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
		"choose base or code-interpreter-v1": {"ubuntu"},
		"--mirror: a mirror is":              {"base", "--mirror", "/srv/debian"},
		"--security-mirror: a mirror is":     {"base", "--security-mirror", ""},
		"HTTP status 404":                    {"base"},
	} {
		r := c.Try(append([]string{"tpl", "starter", "--mirror", empty.URL, "--security-mirror", "none"}, args...)...)
		if r.Code == 0 || !strings.Contains(r.Stderr, want) {
			t.Errorf("%q: status %d, want %q: %s", args, r.Code, want, r.Stderr)
		}
	}
}

func TestBase(t *testing.T) {
	tier.Long(t)
	c := cluster.Start(t, cluster.Options{})
	build(t, c, "base")
	id := strings.TrimSpace(c.Must("sandbox", "create", "base"))
	r := c.Try("sandbox", "exec", id, "--user", "user", "--", "bash", "-ec", `
		dpkg --audit; sudo apt-get check -qq
		{ git --version; curl --version; ss -Htuln; pgrep bash; test -s /etc/ssl/certs/ca-certificates.crt; } >/dev/null
		test ! -e /packages
		id -un; echo ~; sudo id -un; python -c 'import ssl; print("python")'; node -p '"node"'; awk 'BEGIN { print "awk" }'`)
	if want := "user\n/home/user\nroot\npython\nnode\nawk\n"; r.Stdout != want || r.Stderr != "" {
		t.Errorf("got %q, want %q; standard error: %s", r.Stdout, want, r.Stderr)
	}
}

func TestCodeInterpreter(t *testing.T) {
	tier.Long(t)
	c := cluster.Start(t, cluster.Options{})
	build(t, c, "code-interpreter-v1")
	// The SDK leaves its request timer running after an error response.
	if out, err := rig.Node(t, rig.Env(t, c), "--test-force-exit", "interpreter.mjs").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
