package real_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/real/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// TestRecovery follows docs/backup.md after the loss of every machine. Only a backup of the database, the
// bucket and the encryption key remain, and the bucket has newer state than the backup.
func TestRecovery(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the published projects: run make test-real")
	}
	const agent = "codex"
	r := rig.Start(t, append(service.S3(t).Env(), "PADDOCK_ENCRYPTION_KEY="+rand.Text()+rand.Text(), "PADDOCK_NODE_ID=lost")...)
	paddock := func(args ...string) string {
		t.Helper()
		out := strings.TrimSpace(r.MustSlowly(r.Dir, args...))
		t.Logf("$ paddock %s\n%s", strings.Join(args, " "), out)
		return out
	}
	shell := func(id, script string) string { return paddock("sandbox", "exec", id, "--", "sh", "-ec", script) }
	mount := func(volume string) string { return paddock("sandbox", "create", "base", "--volume", volume+":/data") }
	save := func(id, text string) {
		shell(id, "echo "+text+" | tee /dev/shm/note /root/note /data/note")
		paddock("sandbox", "pause", "--durable", id)
	}
	saveVolume := func(text string) {
		id := mount("free")
		shell(id, "echo "+text+" >/data/note")
		paddock("sandbox", "delete", id)
		paddock("volume", "persist", "free")
	}

	k := tasks[1]
	dir := k.Repository(t)
	k.plant(t, dir)
	paddock("agent", "add", agent)
	fix := exits(fmt.Sprintf("sed -i 's/%s/%s/' %s", k.wrong, k.right, k.file), 0, "")
	model := addModel(t, r.Cluster, agent, exits(k.unitTests, 1, k.failure), fix)
	run := runAgent(t, r.Cluster, dir, "Fix the failing tests", "succeeded", "--agent", agent)
	paddock("volume", "create", "held", "--size", "32Mi")
	paddock("volume", "create", "free", "--size", "32Mi")
	known := mount("held")
	save(known, "old")
	saveVolume("old")
	archive, unpacked := filepath.Join(r.Dir, "backup"), filepath.Join(r.Dir, "unpacked")
	paddock("backup", archive)

	paddock("sandbox", "resume", known)
	save(known, "new")
	saveVolume("new")
	paddock("volume", "create", "later", "--size", "32Mi")
	later := mount("later")
	save(later, "new")

	r.Stop("up")
	r.Check(os.RemoveAll(r.DataDir))
	r.Check(os.Mkdir(r.DataDir, 0o700))
	paddock("restore", archive, "--data-dir", unpacked)
	r.Check(os.Rename(filepath.Join(unpacked, "paddock.db"), filepath.Join(r.DataDir, "paddock.db")))
	r.Check(os.RemoveAll(unpacked))

	r.Spawn("up", "up", "PADDOCK_NODE_ID=new")
	r.Eventually("the removal of the lost host", func() bool { return r.Try("host", "remove", "--force", "lost").Code == 0 })
	r.WaitReady()
	if plan := paddock("recover", "--dry-run"); !strings.Contains(plan, known) || !strings.Contains(plan, later) {
		t.Error("the dry run does not list both sandboxes")
	}
	if strings.Contains(paddock("sandbox", "list"), later) {
		t.Error("the dry run adopted a sandbox")
	}
	paddock("recover")
	paddock("verify")

	for _, id := range []string{known, later} {
		paddock("sandbox", "resume", id)
		if got := shell(id, "cat /dev/shm/note /root/note /data/note"); got != "new\nnew\nnew" {
			t.Errorf("sandbox %s has %q in its memory, its files and its volume", id, got)
		}
		paddock("sandbox", "delete", id)
	}
	reader := mount("free")
	if got := shell(reader, "cat /data/note"); got != "new" {
		t.Errorf("the volume has %q", got)
	}
	paddock("sandbox", "delete", reader)
	paddock("volume", "delete", "held", "free", "later")

	// The agent, the model's key, the upload, the cached setup and the Revision are all from before the loss.
	model.Store(&[]step{exits(k.suite, 0, k.success)})
	r.MustIn(dir, "run", "fetch", runAgent(t, r.Cluster, dir, "Test the fix", "cached", "--resume", run), "--branch", "fix")
	if diff := service.Git(t, dir, "diff", "--stat", "main~", "fix"); diff != "" {
		t.Errorf("the branch differs from the project without the bug:\n%s", diff)
	}
	r.CheckReleased()
}
