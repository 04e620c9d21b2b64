// Package docker follows docs/guides/container.md under Debian 13's Docker, Compose and Buildx. Each test
// starts an engine of its own, in a network namespace with no way out.
package docker

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/dockerengine"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	repository = "../../.."
	patience   = 40 * time.Minute // for one script, which may build Paddock or run under emulation
)

// engine is a Debian 13 with Docker. It shares the test's network namespace.
type engine struct {
	t    *testing.T
	root string
	*dockerengine.Engine
}

var must = testkit.Must

// outside runs a script on the test's machine, and returns its standard output.
func outside(t *testing.T, script string, env ...string) string {
	t.Helper()
	return output(t, script, append(os.Environ(), env...), "bash")
}

func output(t *testing.T, script string, env []string, shell ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience) // it also runs in cleanups
	defer cancel()
	c := exec.CommandContext(ctx, shell[0], append(shell[1:], "-eo", "pipefail", "-c", script)...)
	var stderr strings.Builder
	c.Env, c.Stderr, c.WaitDelay = env, &stderr, time.Second
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// newRoot returns the root of an engine. Its home directory has the guide, and the packaged image in dist/.
func newRoot(t *testing.T) string {
	t.Helper()
	if os.Getenv("PADDOCK_DIST") == "" {
		t.Skip("package test: run make test-package")
	}
	root := t.TempDir()
	outside(t, `tar -xf "$DOWNLOADS/engine.tar" -C "$ROOT" && mkdir "$ROOT/root/dist"
		cp "$PADDOCK_DIST"/*-image-amd64.tar "$ROOT/root/dist/"
		cp `+repository+`/docs/guides/container.md "$ROOT/root/"
		echo 'nameserver `+nameServer+`' >"$ROOT/etc/resolv.conf"`, "ROOT="+root, "DOWNLOADS="+service.Downloaded(t, "docker-engine.sh"))
	return root
}

func startEngine(t *testing.T, root string) *engine {
	t.Helper()
	e := &engine{t, root, dockerengine.Start(t, root, 0)}
	t.Cleanup(func() {
		if !e.Running() {
			return
		}
		if t.Failed() {
			t.Log(e.sh(`for c in $(docker ps -aq); do docker logs --tail 60 $c 2>&1; done; tail -n 10 /dockerd.log`))
		}
		e.sh(`docker ps -aq | xargs -r docker rm --force`)
	})
	return e
}

// sh runs a script in root's home directory, and returns its standard output.
func (e *engine) sh(script string, env ...string) string {
	e.t.Helper()
	return output(e.t, "cd\n"+script, append(env, dockerengine.Env()...), e.Enter("/usr/bin/bash")...)
}

// expect runs a script whose output must contain each of want, and returns the output.
func (e *engine) expect(script string, want ...string) string {
	e.t.Helper()
	out := e.sh(script)
	for _, w := range want {
		if !strings.Contains(out, w) {
			e.t.Errorf("%s\nprinted no %q:\n%s", script, w, out)
		}
	}
	return out
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// guide returns the first commands under a heading of the guide.
func (e *engine) guide(heading string) string {
	e.t.Helper()
	text, err := os.ReadFile(filepath.Join(e.root, "root", "container.md"))
	must(e.t, err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	block := shellBlock.FindStringSubmatch(section)
	if block == nil {
		e.t.Fatalf("the guide has no commands under %q", heading)
	}
	return block[1]
}
