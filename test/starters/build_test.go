package starters_test

import (
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// TestStarters begins with an empty installation. Each subtest needs the first.
func TestStarters(t *testing.T) {
	tier.Long(t)
	service.ServeOutside(t, http.FileServer(http.Dir(service.Downloaded(t, "debian-mirror.sh"))))
	c := cluster.Start(t, cluster.Options{Env: []string{"DEBIAN_MIRROR=" + service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none"}})
	if !t.Run("README", func(t *testing.T) {
		out, log := shell(t, c, firstExample(t, "README.md"))
		if n := strings.Count(out+log, "\n"); n > 25 {
			t.Errorf("the example printed %d lines", n)
		}
		if !strings.HasSuffix(out, "42\n") {
			t.Errorf("the example printed:\n%s", out)
		}
	}) {
		return
	}
	t.Run("install guide", func(t *testing.T) {
		out, _ := shell(t, c, `sudo() { "$@"; }`+"\n"+firstExample(t, "docs/guides/install.md"))
		if !strings.Contains(out, "GNU/Linux") {
			t.Errorf("the example printed:\n%s", out)
		}
		if _, log := shell(t, c, "paddock tpl starter base --verbose"); !strings.Contains(log, "cached") || strings.Contains(log, "running in sandbox") {
			t.Error("a repeated build of base did not come from the cache")
		}
	})
	t.Run("base", func(t *testing.T) { checkContents(t, c.For(t), "base") })
	t.Run("npm install -g", func(t *testing.T) { checkGlobalInstalls(t, c.For(t)) })
	t.Run("base takes a create's size", func(t *testing.T) {
		out, _ := shell(t, c, `id=$(paddock sandbox create base --memory 1Gi); paddock sandbox exec $id -- cat /proc/meminfo; paddock sandbox delete $id`)
		if !regexp.MustCompile(`MemTotal: +1048576 kB`).MatchString(out) {
			t.Errorf("a sandbox of 1 GiB has:\n%s", out)
		}
	})
	t.Run("E2B build from base", func(t *testing.T) { node(t, c, "template.mjs") })
	t.Run("code interpreter", func(t *testing.T) {
		shell(t, c, "paddock tpl starter code-interpreter-v1")
		checkContents(t, c.For(t), "code-interpreter-v1")
		node(t, c, "interpreter.mjs")
		checkFromPython(t, c.For(t))
	})
}

// This test needs no build, so `make test-integration` notices an example that the long test would not find.
func TestDocumentsStartWithTheStarter(t *testing.T) {
	firstExample(t, "README.md")
	firstExample(t, "docs/guides/install.md")
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// firstExample returns a document's first block of commands that creates a sandbox.
func firstExample(t *testing.T, document string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", document))
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range shellBlock.FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], "sandbox create") || strings.Contains(block[1], "sandbox run") {
			if !strings.Contains(block[1], "paddock tpl starter base") {
				break
			}
			return block[1]
		}
	}
	t.Fatalf("the first example of %s does not build the starter template", document)
	return ""
}

// shell runs commands in a directory that has bin/paddock. PATH has no dpkg, apt or gpg.
func shell(t *testing.T, c *cluster.Cluster, commands string) (stdout, stderr string) {
	t.Helper()
	paddock, dir := c.For(t).Command(), t.TempDir()
	bin := filepath.Join(dir, "bin")
	if err := errors.Join(os.Mkdir(bin, 0o755), os.Symlink(paddock.Path, filepath.Join(bin, "paddock"))); err != nil {
		t.Fatal(err)
	}
	var out, log strings.Builder
	cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", commands) // a build may outlast cluster.Patience
	cmd.Dir, cmd.Env = dir, append(paddock.Environ(), "PATH="+bin)
	cmd.Stdout, cmd.Stderr = &out, io.MultiWriter(&log, t.Output())
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v in:\n%s\noutput:\n%s", err, commands, &out)
	}
	return out.String(), log.String()
}

func checkContents(t *testing.T, c *cluster.Cluster, template string) {
	t.Helper()
	script, err := os.ReadFile("contents.sh")
	if err != nil {
		t.Fatal(err)
	}
	id := strings.TrimSpace(c.Must("sandbox", "create", template))
	defer c.Must("sandbox", "delete", id)
	if r := c.Try("sandbox", "exec", id, "--user", "user", "--timeout", "10m", "--", "bash", "-c", string(script)); r.Code != 0 || r.Stdout+r.Stderr != "ok\n" {
		t.Errorf("status %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
}

func node(t *testing.T, c *cluster.Cluster, file string) {
	t.Helper()
	// The SDKs leave a request timer running after an error response.
	cmd := rig.Node(t, rig.Env(t, c.For(t)), "--test-force-exit", "--test-reporter=spec", file)
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}
