// Package harnesses_test runs Python evaluation harnesses and agent frameworks, as published, against
// `paddock up` with its default settings. They use E2B's API, or the backends in sdk/python.
package harnesses_test

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

type server struct {
	*cluster.Cluster
	image string // the base of the tasks
}

func needHarnesses(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the harnesses: run make test-real")
	}
}

func start(t *testing.T, env ...string) server {
	needHarnesses(t)
	service.ServeOutside(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "outside") }))
	c := cluster.Start(t, cluster.Options{Defaults: true, Env: append(env, "DEBIAN_MIRROR="+service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none")})
	s := server{c, c.Registry + "/tasks:latest"}
	config := v1.Config{Env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}}
	c.Check(ociimage.Push(t.Context(), s.image, ociimage.File(service.Downloaded(t, "harness-image.sh")), gzip.NoCompression, config))
	return s
}

func TestHarnesses(t *testing.T) {
	s := start(t)
	c := s.Cluster
	t.Run("harbor", s.harbor)
	t.Run("inspect", func(t *testing.T) { s.script(t, "common", "with_inspect.py", s.image) })
	t.Run("frameworks", func(t *testing.T) {
		c.For(t).MustSlowly(c.Dir, "tpl", "starter", "base")
		t.Run("openai-agents", func(t *testing.T) { s.script(t, "openai-agents", "with_openai_agents.py") })
		t.Run("langchain", func(t *testing.T) { s.script(t, "common", "with_langchain.py") })
		t.Run("suites", s.checkProviderSuites)
	})
	s.checkNoSandboxes(t)
}

func (s server) checkNoSandboxes(t *testing.T) {
	if left, err := s.Master.ListSandboxes(t.Context(), client.SandboxQuery{States: []string{client.SandboxRunning, client.SandboxPaused}}); err != nil || len(left) > 0 {
		t.Errorf("sandboxes are left: %+v (%v)", left, err)
	}
}

func (s server) script(t *testing.T, venv, file string, args ...string) {
	t.Helper()
	path, err := filepath.Abs(file)
	s.For(t).Check(err)
	s.run(t, t.TempDir(), venv, "python", append([]string{path}, args...)...)
}

func (s server) run(t *testing.T, dir, venv, program string, args ...string) {
	t.Helper()
	out, err := s.command(t, dir, venv, program, args...).CombinedOutput()
	t.Logf("%s", out)
	s.For(t).Check(err)
}

// programOf returns the path of a program in a virtual environment. For scripts/test-latest-harbor.sh,
// TEST_HARBOR_VENV replaces the one that has Harbor.
func programOf(venv, program string) string {
	if dir := os.Getenv("TEST_HARBOR_VENV"); dir != "" && venv == "common" {
		return filepath.Join(dir, "bin", program)
	}
	return service.Tool("harnesses", venv, "bin", program)
}

// isolated returns a program of a virtual environment, with its telemetry and other downloads off.
func isolated(t *testing.T, dir, venv, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), programOf(venv, program), args...)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "PATH=/usr/bin:/bin", "HARBOR_TELEMETRY=off", "OPENAI_AGENTS_DISABLE_TRACING=1", "LITELLM_LOCAL_MODEL_COST_MAP=True"}
	return cmd
}

// command is isolated with the variables of E2B's SDKs.
func (s server) command(t *testing.T, dir, venv, program string, args ...string) *exec.Cmd {
	cmd := isolated(t, dir, venv, program, args...)
	for name, value := range rig.Env(t, s.For(t)) {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}
