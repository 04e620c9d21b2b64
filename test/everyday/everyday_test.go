// Package everyday_test runs Debian's programs under gVisor and in microVMs with Paddock's default settings. It is the
// evidence for docs/reference/gvisor-tools.md.
package everyday_test

import (
	"compress/gzip"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

func TestEverydayTools(t *testing.T) { everydayTools(t, "runsc") }

func TestMicroVMTools(t *testing.T) { everydayTools(t, "microvm") }

func everydayTools(t *testing.T, driver string) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the image with the tools: run make test-real")
	}
	service.ServeOutside(t, http.NotFoundHandler())
	internet := rig.NewInternet(t)
	env := service.DriverEnv(driver, "PADDOCK_CAPABILITIES_ALLOWED=CAP_SYS_ADMIN,CAP_NET_RAW")
	c := cluster.Start(t, cluster.Options{Defaults: true, Env: append(env, internet.Env...)})
	image := c.Registry + "/tools:latest"
	config := v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin", "DRIVER=" + driver, "OUTSIDE=" + service.OutsideAddress}}
	c.Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "everyday-image.sh")), gzip.NoCompression, config))
	c.MustSlowly(c.Dir, "tpl", "create-from-image", "--image", image, "--alias", "tools", "--writable-layer-size", "2Gi")

	for name, flags := range map[string][]string{
		"capabilities": nil, "bubblewrap": nil, "terminals": nil, "debuggers": nil, "servers": nil,
		"ping": {"--allow-out", service.OutsideAddress}, "raw-sockets": {"--cap-add", "NET_RAW"},
	} {
		if name == "ping" && driver != "runsc" { // see capabilities.sh
			flags = append(flags, "--cap-add", "NET_RAW")
		}
		t.Run(name, func(t *testing.T) { create(t, c, "tools", flags...).script(name) })
	}
	if driver == "runsc" { // these are too slow under emulation
		t.Run("chromium", func(t *testing.T) { create(t, c, "tools").script("chromium") })
		t.Run("egress", func(t *testing.T) { egress(t, c.For(t), internet) })
	}
	t.Run("fuse", func(t *testing.T) {
		s := create(t, c, "tools", "--cap-add", "SYS_ADMIN")
		s.want("ok", "mkdir /a /b; bindfs /a /b; echo ok >/b/f; cat /b/f")
		s.pauseAndResume()
		s.want("ok", "cat /b/f")
	})
	t.Run("sizes", func(t *testing.T) { sizes(t, c, driver) })
	t.Run("files", func(t *testing.T) {
		if driver == "runsc" {
			files(t, c)
		} else {
			create(t, c, "tools").script("many-files")
		}
	})
}

func sizes(t *testing.T, c *cluster.Cluster, driver string) {
	s := create(t, c, "tools")
	s.Must("sandbox", "cp", runtimetest.Build(t, "internal/sandboxes/cubelet/runtime/runtimetest/probe"), s.id+":/usr/bin/probe")
	s.script("sizes", "512", "1")
	s.pauseAndResume()
	s.script("sizes", "512", "1")
	// A microVM with memory cannot grow.
	snapshot := strings.TrimSpace(s.Must("sandbox", "snapshot", s.id, fmt.Sprint("--memory=", driver == "runsc")))
	s.Must("sandbox", "pause", s.id) // frees its CPU
	create(t, c, snapshot, "--memory", "1Gi", "--cpu", "1500m").script("sizes", "1024", fmt.Sprint(min(2, runtime.NumCPU())))
}

func files(t *testing.T, c *cluster.Cluster) {
	c.For(t).Must("volume", "create", "files", "--size", "2Gi")
	s := create(t, c, "tools", "--memory", "64Mi", "--shm-size", "1Gi", "--volume", "files:/data")
	large := filepath.Join(t.TempDir(), "large")
	s.Check(os.WriteFile(large, []byte(strings.Repeat("x", 80<<20)), 0o600)) // Zeros would become holes, which take no memory.
	if r := s.Try("sandbox", "cp", large, s.id+":/dev/shm/large"); !strings.Contains(r.Stderr, "in the sandbox's memory") {
		t.Errorf("an upload that fills the memory: %+v", r)
	}
	const fill = "for ((i = 0; i < 60000; i++)); do : >$i; done"
	s.want("", "cd /data; "+fill)
	r := s.run("mkdir /many; cd /many; " + fill)
	if t.Log(r.Stderr); r.Code == 0 || !strings.Contains(r.Stderr, "files that it has written takes memory") {
		t.Errorf("files that fill the memory: %+v", r)
	}
}

type sandbox struct {
	*cluster.Cluster
	t  *testing.T
	id string
}

func create(t *testing.T, c *cluster.Cluster, from string, flags ...string) sandbox {
	t.Helper()
	c = c.For(t)
	id := strings.TrimSpace(c.Must(append([]string{"sandbox", "create", from}, flags...)...))
	t.Cleanup(func() { c.Check(c.Master.DeleteSandbox(context.WithoutCancel(t.Context()), id)) })
	return sandbox{c, t, id}
}

func (s sandbox) pauseAndResume() {
	s.Must("sandbox", "pause", s.id)
	s.Must("sandbox", "resume", s.id)
}

func (s sandbox) run(script string, args ...string) cluster.Result {
	return s.Exec(s.SlowCommand(s.Dir, append([]string{"sandbox", "exec", "--timeout", "15m", s.id, "--", "bash", "-euc", script, "bash"}, args...)...))
}

func (s sandbox) want(output, script string) {
	s.t.Helper()
	if r := s.run(script); r.Code != 0 || strings.TrimSpace(r.Stdout) != output {
		s.t.Errorf("%+v, want %q", r, output)
	}
}

// script runs a file of testdata, after lib.sh.
func (s sandbox) script(name string, args ...string) {
	s.t.Helper()
	var text []byte
	for _, file := range []string{"lib", name} {
		b, err := os.ReadFile(filepath.Join("testdata", file+".sh"))
		s.Check(err)
		text = append(text, b...)
	}
	if r := s.run(string(text), args...); r.Code != 0 {
		s.t.Errorf("%s.sh exited with status %d:\n%s%s", name, r.Code, r.Stdout, r.Stderr)
	}
}
