// Package pythonsdk_test runs the tests of sdk/python against a cluster.
package pythonsdk_test

import (
	"compress/gzip"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const sdk = "../../sdk/python"

func TestSDK(t *testing.T) {
	fromSource(t, start(t, false), "not long and not tls")
}

func TestTLS(t *testing.T) {
	tier.Long(t)
	fromSource(t, start(t, true), "tls")
}

func fromSource(t *testing.T, c *cluster.Cluster, marks string) {
	t.Helper()
	pytest(t, service.Python(t), append(environment(t, c), "PYTHONPATH=src:"+service.Tool("sdk-python")), marks)
}

// TestInstalledSDK runs all tests, including the long ones, on the oldest supported Python and the package from a wheel.
func TestInstalledSDK(t *testing.T) {
	tier.Long(t)
	dir := t.TempDir()
	shell(t, dir, `"$SDK/../../scripts/python-wheel.sh" dist 1.2.3-0.20270102030405.modified`)
	install(t, dir, "dist/paddock_sandbox-1.2.3.dev20270102030405+modified-py3-none-any.whl pytest pyyaml") // the backends need the latter
	pytest(t, filepath.Join(dir, "venv/bin/python"), environment(t, start(t, false)), "not tls")
}

func TestInstallFromSource(t *testing.T) {
	tier.Long(t)
	for kind, source := range map[string]string{"path": "./repo/sdk/python", "git": `"git+file://$PWD/repo#subdirectory=sdk/python"`} {
		t.Run(kind, func(t *testing.T) {
			dir := t.TempDir()
			shell(t, dir, `mkdir -p repo/sdk && cp -r "$SDK" repo/sdk && cd repo
				git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm SDK`)
			install(t, dir, source)
		})
	}
}

// install makes the virtual environment dir/venv with Python 3.11, and imports the package there without its source.
func install(t *testing.T, dir, what string) {
	t.Helper()
	shell(t, dir, `"$TOOLS/python/bin/python" -m venv venv
		venv/bin/pip install --quiet --no-index --find-links "$TOOLS/wheels" `+what+`
		rm -rf repo dist
		venv/bin/python -I -c 'import paddock_sandbox; paddock_sandbox.Client("http://127.0.0.1:1").close()'
		test -e venv/lib/python3.11/site-packages/paddock_sandbox/py.typed`)
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	source, err := filepath.Abs(sdk)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "SDK="+source, "TOOLS="+service.Tool("sdk-oldest"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// start returns a cluster in which the image python:3.13 is a small stand-in with BusyBox. Its host has one fake card.
func start(t *testing.T, tls bool) *cluster.Cluster {
	mirror := service.Registry(t)
	spec := fakegpu.Install(t, fakegpu.Driver, true, fakegpu.Card{Model: "NVIDIA H100 PCIe"})
	c := cluster.New(t, cluster.Options{TLS: tls, Env: []string{"PADDOCK_REGISTRY_MIRRORS=docker.io=" + mirror, "PADDOCK_GPU_SPEC=" + spec}})
	program, err := os.ReadFile(service.Busybox(t))
	c.Check(err)
	files := []service.File{
		{Name: "tmp/", Mode: 0o1777},
		{Name: "root/", Mode: 0o700},
		{Name: "etc/passwd", Body: "root:x:0:0::/root:/bin/sh\nguest:x:1000:1000::/tmp:/bin/sh\n"},
		{Name: "bin/busybox", Body: string(program), Mode: 0o755},
	}
	for _, applet := range []string{"sh", "cat", "find", "head", "httpd", "id", "ln", "mkdir", "mkfifo", "nc", "seq", "sha256sum", "sleep", "stat", "wc"} {
		files = append(files, service.File{Name: "bin/" + applet, Link: "busybox"})
	}
	pushed, err := name.ParseReference(service.Image(t, mirror, "library/python", files...), name.Insecure)
	c.Check(err)
	image, err := remote.Get(pushed)
	c.Check(err)
	c.Check(remote.Tag(pushed.Context().Tag("3.13"), image))

	debian, config := mirror+"/debian-python:test", v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin"}}
	c.Check(ociimage.Push(t.Context(), debian, ociimage.File(service.Downloaded(t, "image.sh")), gzip.NoCompression, config))
	c.Setenv("TEST_PYTHON_IMAGE=" + debian)
	return c
}

// environment returns the variables that sdk/python/tests/conftest.py describes.
func environment(t *testing.T, c *cluster.Cluster) []string {
	restart := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.Up() }))
	t.Cleanup(restart.Close)
	return slices.Concat(c.Env, []string{
		"TEST_REPOSITORY=" + c.Git.URL(cluster.Repo), "TEST_RESTART_URL=" + restart.URL, "TEST_PADDOCK=" + filepath.Join(c.Bin, "paddock"),
		"PYTHONDONTWRITEBYTECODE=1",
	})
}

func pytest(t *testing.T, python string, env []string, marks string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), python, "-m", "pytest", "-q", "-rfEP", "-m", marks)
	cmd.Dir, cmd.Env = sdk, env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("pytest: %v\n%s", err, out)
	}
	t.Logf("%s", out)
}
