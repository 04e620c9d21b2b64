package savedfiles_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// The second runsc differs only in its version, which makes the two reject each other's images.
func TestSavedMemorySurvivesANewRuntime(t *testing.T) {
	program, err := os.ReadFile(runtimetest.Runsc(t))
	if err != nil {
		t.Fatal(err)
	}
	installed, old := filepath.Join(t.TempDir(), "runsc"), runsc.Describe(runtimetest.Runsc(t)).Version
	next := old[:len(old)-4] + "next"
	install := func(version string) {
		_ = os.Remove(installed) // there is none at first
		if err := os.WriteFile(installed, bytes.ReplaceAll(program, []byte(old), []byte(version)), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	install(old)
	r := rig{cluster.Start(t, cluster.Options{NoExec: true, Env: []string{"PADDOCK_RUNSC=" + installed}}), t}
	r.AddTemplate("base", service.BusyboxImage(t, r.Registry, "sh", "cat"))
	paused := r.run("sandbox", "create", "base")
	r.shell(paused, "echo file >/file; echo memory >/dev/shm/note")
	snapshot := r.run("sandbox", "snapshot", paused)
	running := r.run("sandbox", "create", "base")
	r.shell(running, "echo memory >/dev/shm/note")
	r.run("sandbox", "pause", paused)

	install(next)
	r.Spawn("up", "up")
	r.WaitReady()
	listed := func(row ...string) {
		t.Helper()
		if list := r.run("runtime", "list"); !regexp.MustCompile(strings.Join(row, " +")).MatchString(list) {
			t.Errorf("no row %q in:\n%s", row, list)
		}
	}
	refused := func(want string, args ...string) {
		t.Helper()
		if got := r.Try(args...); got.Code == 0 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%q: status %d, want %q: %s", args, got.Code, want, got.Stderr)
		}
	}
	listed(old, "kept", paused, "paused")
	listed(old, "kept", running, "running")
	listed(old, "kept", snapshot, "snapshot")
	r.run("sandbox", "pause", running)
	r.run("sandbox", "resume", paused, running)
	r.shell(paused, "cat /dev/shm/note")
	r.shell(running, "cat /dev/shm/note")
	r.run("sandbox", "rollback", paused, snapshot)
	r.shell(paused, "cat /dev/shm/note")

	refused("installed", "runtime", "retire", next)
	refused("no runtime", "runtime", "retire", "../tag")
	refused(running, "runtime", "retire", "--force", old)
	r.run("sandbox", "pause", paused, running)
	refused(snapshot, "runtime", "retire", old)
	if out := r.run("runtime", "retire", "--force", old, "-o", "json"); !strings.Contains(out, paused) {
		t.Errorf("the result does not name the sandbox that needed it: %s", out)
	}
	listed(old, "missing", paused, "paused")
	refused(old, "sandbox", "resume", paused)
	r.run("sandbox", "resume", "--files-only", paused)
	r.shell(paused, "cat /file")
	listed(next, "installed", paused, "running")
	r.run("sandbox", "delete", paused, running)
}
