// Package runtimetest provides the conformance suite for runtime drivers and the image that it uses.
// Production code must not import it.
package runtimetest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// ProbePath is the path of the probe program in a test image.
const ProbePath = "/bin/probe"

// moduleRoot returns the directory of go.mod.
func moduleRoot(tb testing.TB) string {
	tb.Helper()
	dir, err := os.Getwd()
	must(tb, err)
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

// built has the packages whose programs this process has brought up to date.
var built sync.Map

// Build compiles a static program of this module, without the race detector, and
// returns its path. All tests share the file, so it is linked only when it is stale;
// they must not change it.
func Build(tb testing.TB, pkg string) string {
	tb.Helper()
	dir := filepath.Join(moduleRoot(tb), "bin", "test", filepath.Base(pkg))
	if _, ok := built.Load(pkg); !ok {
		must(tb, os.MkdirAll(dir, 0o755))
		run(tb, append(os.Environ(), "CGO_ENABLED=0"), "flock", "--close", dir,
			"go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", dir, "github.com/paddock-dev/paddock/"+pkg)
		built.Store(pkg, true)
	}
	return filepath.Join(dir, filepath.Base(pkg))
}

// Image creates an ext4 image with the probe and files, which maps image paths to host paths, and returns
// its path.
func Image(tb testing.TB, dir string, files map[string]string) string {
	tb.Helper()
	tier.Integration(tb)
	tree := filepath.Join(dir, "tree")
	for _, sub := range []string{"bin", "etc", "tmp", "root", "proc", "dev", "sys"} {
		must(tb, os.MkdirAll(filepath.Join(tree, sub), 0o755))
	}
	must(tb, os.WriteFile(filepath.Join(tree, "etc/passwd"), []byte("root:x:0:0:root:/root:/bin/sh\nuser:x:1000:1000:user:/home/user:/bin/sh\n"), 0o644))
	must(tb, os.MkdirAll(filepath.Join(tree, "root/sub/deep"), 0o755))
	must(tb, os.WriteFile(filepath.Join(tree, "root/sub/old"), []byte("old"), 0o644))
	must(tb, os.WriteFile(filepath.Join(tree, "etc/group"), []byte("root:x:0:\nuser:x:1000:\n"), 0o644))
	size := int64(2 << 20) // for metadata; small, because tests download and hash the image
	for inside, outside := range withProbe(tb, files) {
		at := filepath.Join(tree, inside)
		must(tb, os.MkdirAll(filepath.Dir(at), 0o755))
		b, err := os.ReadFile(outside)
		must(tb, err)
		must(tb, os.WriteFile(at, b, 0o755))
		size += int64(len(b)>>20+1) << 20
	}
	image := filepath.Join(dir, "image.ext4")
	f, err := os.Create(image)
	must(tb, err)
	must(tb, f.Truncate(size))
	must(tb, f.Close())
	run(tb, append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin"), "mke2fs", "-q", "-F", "-t", "ext4", "-b", "4096", "-N", "512", "-O", "^has_journal", "-d", tree, image)
	return image
}

func withProbe(tb testing.TB, files map[string]string) map[string]string {
	all := map[string]string{ProbePath: Build(tb, "internal/sandboxes/cubelet/runtime/runtimetest/probe")}
	for k, v := range files {
		all[k] = v
	}
	return all
}

func run(tb testing.TB, env []string, name string, args ...string) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, name, args...)
	c.Env = env
	if out, err := c.CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v\n%s", name, err, out)
	}
}

var must = testkit.Must

// StepTimeout bounds one step of a test. A test that runs alone in an emulated machine raises it.
var StepTimeout = 2 * time.Minute

// Runsc returns the gVisor runtime to test with: PADDOCK_RUNSC, else bin/runsc
// of this module.
func Runsc(tb testing.TB) string {
	tb.Helper()
	tier.Integration(tb)
	path := os.Getenv("PADDOCK_RUNSC")
	if path == "" {
		path = filepath.Join(moduleRoot(tb), "bin", "runsc")
	}
	if _, err := os.Stat(path); err != nil {
		tb.Fatalf("the tests need the runtime: %v; `make build` makes it, or set PADDOCK_RUNSC", err)
	}
	return path
}

// MicroVM returns the settings of the microvm driver for tests: a fresh init, the
// QEMU and kernel in bin/ of this module, and emulation, which every machine has.
func MicroVM(tb testing.TB) config.MicroVM {
	tb.Helper()
	tier.Integration(tb)
	c := config.Default().Cubelet.MicroVM
	c.Accel = "tcg"
	c.KernelDir = filepath.Join(moduleRoot(tb), "bin", "microvm")
	if bundled, err := exec.LookPath(filepath.Join(moduleRoot(tb), "bin", "qemu", c.QEMU)); err == nil {
		c.QEMU = bundled
	}
	c.Init = Build(tb, "cmd/paddock-vminit")
	return c
}
