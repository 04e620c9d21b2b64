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

// upgraded is a host whose runsc was replaced while it had a paused sandbox, its snapshot and a running sandbox.
type upgraded struct {
	rig
	old, next                 string
	paused, snapshot, running string
}

// The second runsc differs only in its version, which makes the two reject each other's images.
func upgradeRuntime(t *testing.T) upgraded {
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
	return upgraded{r, old, next, paused, snapshot, running}
}

// wantRow fails the test unless the output of a command has these columns.
func (r rig) wantRow(command string, row ...string) {
	r.t.Helper()
	if list := r.run(strings.Fields(command)...); !regexp.MustCompile(strings.Join(row, " +")).MatchString(list) {
		r.t.Errorf("no row %q in:\n%s", row, list)
	}
}

func (r rig) wantRefusal(want string, args ...string) {
	r.t.Helper()
	if got := r.Try(args...); got.Code == 0 || !strings.Contains(got.Stderr, want) {
		r.t.Errorf("%q: status %d, want %q: %s", args, got.Code, want, got.Stderr)
	}
}

func TestSavedMemorySurvivesANewRuntime(t *testing.T) {
	r := upgradeRuntime(t)
	old, next, paused, snapshot, running := r.old, r.next, r.paused, r.snapshot, r.running
	r.wantRow("runtime list", old, "kept", paused, "paused")
	r.wantRow("runtime list", old, "kept", running, "running")
	r.wantRow("runtime list", old, "kept", snapshot, "snapshot")
	r.run("sandbox", "pause", running)
	r.run("sandbox", "resume", paused, running)
	r.shell(paused, "cat /dev/shm/note")
	r.shell(running, "cat /dev/shm/note")
	r.run("sandbox", "rollback", paused, snapshot)
	r.shell(paused, "cat /dev/shm/note")

	r.wantRefusal("installed", "runtime", "retire", next)
	r.wantRefusal("no runtime", "runtime", "retire", "../tag")
	r.wantRefusal(running, "runtime", "retire", "--force", old)
	r.run("sandbox", "pause", paused, running)
	r.wantRefusal(snapshot, "runtime", "retire", old)
	if out := r.run("runtime", "retire", "--force", old, "-o", "json"); !strings.Contains(out, paused) {
		t.Errorf("the result does not name the sandbox that needed it: %s", out)
	}
	r.wantRow("runtime list", old, "missing", paused, "paused")
	r.wantRow("runtime list --everywhere", old, "previous", paused, "paused") // The retirement was local.
	r.wantRefusal(old, "sandbox", "resume", paused)
	r.run("sandbox", "resume", "--files-only", paused)
	r.shell(paused, "cat /file")
	r.wantRow("runtime list", next, "installed", paused, "running")
	r.run("sandbox", "delete", paused, running)
}

func TestARuntimeIsRetiredEverywhere(t *testing.T) {
	const list, retired = "runtime list --everywhere", "was retired for the whole installation"
	r := upgradeRuntime(t)
	r.wantRow(list, r.old, "previous", r.running, "running")
	r.wantRow(list, r.old, "previous", r.paused, "paused")
	r.wantRow(list, r.old, "previous", r.snapshot, "snapshot")
	r.wantRow(list, r.next, "installed")
	r.wantRefusal("installed", "runtime", "retire", "--everywhere", "--force", r.next)
	r.wantRefusal("no runtime", "runtime", "retire", "--everywhere", "--force", "../tag")
	r.wantRefusal(r.snapshot, "runtime", "retire", "--everywhere", r.old)

	r.wantRow("runtime retire --everywhere --force "+r.old, r.running, "still runs on it")
	r.wantRow(list, r.old, "retired", r.paused, "paused")
	r.wantRow("runtime list", r.old, "retired", r.running, "running")
	r.wantRow("audit", "runtime.retire", r.old)
	r.wantRefusal(retired, "sandbox", "resume", r.paused)
	r.wantRefusal(retired, "sandbox", "create", r.snapshot)
	r.run("sandbox", "resume", "--files-only", r.paused)
	r.shell(r.paused, "cat /file; echo again >/dev/shm/note")
	r.wantRefusal(retired, "sandbox", "rollback", r.paused, r.snapshot)
	r.shell(r.paused, "cat /dev/shm/note") // The refused rollback has not stopped it.

	// The sandbox that still runs on the version cannot save memory that no host would restore. It keeps working.
	r.wantRefusal("runtime_retired", "sandbox", "pause", r.running)
	r.wantRefusal("runtime_retired", "sandbox", "snapshot", r.running)
	r.shell(r.running, "cat /dev/shm/note; echo file >/file")
	r.run("sandbox", "pause", "--memory=false", r.running)
	r.run("sandbox", "resume", r.running)
	r.shell(r.running, "cat /file")
	r.run("sandbox", "pause", r.running)              // It now runs on the installed version.
	r.run("runtime", "retire", "--everywhere", r.old) // A repetition needs no force.
	r.run("sandbox", "delete", r.paused, r.running)
}
