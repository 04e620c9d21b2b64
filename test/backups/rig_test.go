package backups

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

type rig struct {
	*cluster.Cluster
	t *testing.T
}

func start(t *testing.T, o cluster.Options) rig {
	o.Env = append(o.Env, "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_WARM_MIN_PER_TEMPLATE=0")
	r := rig{cluster.Start(t, o), t}
	r.AddTemplate("base", service.BusyboxImage(t, r.Registry, "cat", "mv", "head", "sleep"), "--writable-layer-size", "64Mi")
	return r
}

func (r rig) sandbox(args ...string) string {
	r.t.Helper()
	return strings.TrimSpace(r.Must(append([]string{"sandbox"}, args...)...))
}

// create returns an idle-pause sandbox that has run a script, and has new volumes at /NAME.
func (r rig) create(script string, volumes ...string) string {
	r.t.Helper()
	args := []string{"create", "base", "--idle-pause", "200ms", "--cpu", "500m", "--memory", "128Mi"}
	for _, name := range volumes {
		r.Must("volume", "create", name, "--size", "32Mi")
		args = append(args, "--volume", name+":/"+name)
	}
	id := r.sandbox(args...)
	r.shell(id, script)
	return id
}

func (r rig) shell(id, script string) string {
	r.t.Helper()
	return r.sandbox("exec", id, "--", "sh", "-ec", script)
}

func (r rig) expect(id, script, want string) {
	r.t.Helper()
	if got := r.shell(id, script); got != want {
		r.t.Errorf("%s in %s: got %q, want %q", script, id, got, want)
	}
}

func (r rig) isPaused(id string) bool {
	s, err := r.Master.GetSandbox(r.t.Context(), id)
	return err == nil && s.Status == "PAUSED"
}

func (r rig) awaitPause(ids ...string) {
	r.t.Helper()
	for _, id := range ids {
		r.Eventually("the pause of "+id, func() bool { return r.isPaused(id) })
	}
}

// keepAwake runs a script in a command that lasts until release is called.
func (r rig) keepAwake(id, script string) (release func()) {
	cmd := r.CommandContext(r.t.Context(), "sandbox", "exec", "--timeout", "20m", id, "--", "sh", "-c", script+"; echo; until [ -e /tmp/done ]; do sleep 1; done")
	out, err := cmd.StdoutPipe()
	r.Check(errors.Join(err, cmd.Start()))
	_, err = out.Read(make([]byte, 1))
	r.Check(err)
	return func() {
		r.shell(id, ": >/tmp/done")
		r.Check(cmd.Wait())
	}
}

// backup takes a backup, whose output is not read while meanwhile runs.
func (r rig) backup(meanwhile func()) (archive string) {
	r.t.Helper()
	var content, stderr bytes.Buffer
	cmd := r.SlowCommand(r.Dir, "backup", "-")
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	r.Check(errors.Join(err, cmd.Start()))
	if _, err = io.CopyN(&content, out, 256<<10); err == nil {
		meanwhile()
		_, err = io.Copy(&content, out)
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		r.t.Fatalf("backup: %v: %s", err, &stderr)
	}
	archive = filepath.Join(r.t.TempDir(), "archive")
	r.Check(os.WriteFile(archive, content.Bytes(), 0o600))
	return archive
}
