package harnesses_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/dockerengine"
	egress "github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// backend is a server for the backends in sdk/python.
type backend struct {
	server
	roots map[string]string // the tar file of each image
	env   []string
}

// TestBackends has the tests that need Docker inside a sandbox. They share a cluster, because its starter takes long to build.
func TestBackends(t *testing.T) {
	needHarnesses(t)
	images := map[string]string{
		"tasks": service.Downloaded(t, "harness-image.sh"), "redis": service.Downloaded(t, "image.sh", "redis-server"), "postgres": service.Downloaded(t, "image.sh", "postgresql"),
	}
	internet := egress.NewInternet(t)
	c, env := rig.Start(t, images, internet.Env...)
	b := backend{server{c, rig.Registry + "/tasks:latest"}, images, append(env, service.PythonSDK(t))}

	t.Run("inspect", b.checkInspect) // It counts the templates that it builds, so it must be the first to use the images.
	t.Run("harbor-scores", b.checkHarborScores)
	t.Run("harbor-limits", b.checkHarborLimits)
	t.Run("inspect-cleanup", b.checkCleanupKeepsToItsTenant) // It shares the starter, which harbor-limits first needs to be private.
	t.Run("recorded-services", func(t *testing.T) { b.checkRecordedServices(t, internet) })
	b.checkNoSandboxes(t)
}

func check(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
}

// launcher returns a program of a virtual environment, to run in dir.
type launcher func(t *testing.T, dir, venv, program string, args ...string) *exec.Cmd

// onPaddock is a launcher whose programs have the SDK, from its wheel, and find the server.
func (b backend) onPaddock(t *testing.T, dir, venv, program string, args ...string) *exec.Cmd {
	cmd := isolated(t, dir, venv, program, args...)
	cmd.Env = append(cmd.Env, b.env...)
	return cmd
}

// startDocker runs a real Docker that has the images and no network, and returns a launcher whose programs use it.
func (b backend) startDocker(t *testing.T) launcher {
	c, root := b.For(t), t.TempDir()
	check(t, exec.CommandContext(t.Context(), "tar", "-xf", service.Downloaded(t, "docker-engine.sh")+"/engine.tar", "-C", root))
	tools, err := filepath.EvalSymlinks(service.Tool())
	c.Check(err)
	shared := filepath.Join(root, "shared")
	c.Check(os.MkdirAll(shared+"/tools", 0o755))
	c.Check(os.Symlink(tools, shared+"/tools.source"))
	python, err := os.Readlink(tools + "/harnesses/common/bin/python")
	c.Check(err)
	installedAt := root + strings.TrimSuffix(python, "/harnesses/python/bin/python") // the virtual environments contain that path
	c.Check(os.MkdirAll(filepath.Dir(installedAt), 0o755))
	c.Check(os.Symlink("/shared/tools", installedAt))
	c.Check(os.Mkdir(shared+"/work", 0o755))
	c.Check(os.Symlink(filepath.Dir(root), shared+"/work.source"))
	engine := dockerengine.Start(t, root, syscall.CLONE_NEWNET)
	for name, file := range b.roots {
		archive, err := os.Open(file)
		c.Check(err)
		line := engine.Enter("docker", "import", "--change", "ENV "+rig.Path, "-", rig.Registry+"/"+name)
		cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
		cmd.Stdin = archive
		check(t, cmd)
		c.Check(archive.Close())
	}
	return func(t *testing.T, dir, venv, program string, args ...string) *exec.Cmd {
		inside := "/shared/work/" + filepath.Base(dir) // both are temporary directories of one test
		line := engine.Enter("env", "-C", inside, "HOME="+inside, filepath.Join("/shared/tools/harnesses", venv, "bin", "python"))
		if program != "python" {
			line = append(line, filepath.Join("/shared/tools/harnesses", venv, "bin", program))
		}
		cmd := exec.CommandContext(t.Context(), line[0], append(line[1:], args...)...)
		cmd.Env = isolated(t, dir, venv, program).Env
		return cmd
	}
}

// checkTypes runs the type checker on a backend, with its framework.
func checkTypes(t *testing.T, venv, module string) {
	cmd := exec.CommandContext(t.Context(), service.Tool("python-checks", "bin", "mypy"), "--config-file=", "--strict", "--follow-untyped-imports", "--untyped-calls-exclude=yaml",
		"--cache-dir", t.TempDir(), "--follow-imports=silent", // `make check` covers the other modules, with pinned dependencies.
		"--python-executable", programOf(venv, "python"), "-m", "paddock_sandbox."+module)
	cmd.Dir = service.Tool("..", "sdk", "python", "src")
	check(t, cmd)
}
