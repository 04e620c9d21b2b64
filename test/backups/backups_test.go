package backups

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestChangesDuringASlowBackupAreNotInIt(t *testing.T) {
	r := start(t, cluster.Options{})
	writer := r.create("head -c 4000000 /dev/urandom >/data/bulk; echo report >/data/report", "data")
	undone := r.create("echo first >/tmp/note")
	snapshot := r.sandbox("snapshot", undone)
	r.shell(undone, "echo second >/tmp/note")
	r.awaitPause(writer, undone)

	var successor string
	r.RestoreBackup(r.backup(func() {
		r.shell(writer, "mv /data/report /tmp/report")
		r.sandbox("delete", writer)
		successor = r.sandbox("create", "base", "--volume", "data:/data")
		r.shell(successor, "echo later >/data/report")
		r.sandbox("pause", successor)
		r.sandbox("rollback", undone, snapshot)
		r.Must("snapshot", "delete", snapshot)
		r.sandbox("resize", undone, "--memory", "256Mi")
		r.sandbox("snapshot", undone)
		r.sandbox("pause", undone)
	}))

	r.expect(writer, "cat /data/report; [ ! -e /tmp/report ]", "report")
	r.expect(undone, "cat /tmp/note", "second")
	r.sandbox("rollback", undone, snapshot)
	r.expect(undone, "cat /tmp/note", "first")
	if list, err := r.Master.ListSnapshots(t.Context(), undone); err != nil || len(list) != 1 || strings.Contains(r.sandbox("list", "--all"), successor) {
		t.Errorf("the database has a later snapshot or sandbox: %+v, %v", list, err)
	}
	r.Must("snapshot", "delete", snapshot)
	r.sandbox("delete", writer, undone)
}

func TestAwakeSandboxKeepsItsMemory(t *testing.T) {
	r := start(t, cluster.Options{})
	id := r.create("echo paused >/tmp/note", "data")
	r.awaitPause(id)
	release := r.keepAwake(id, "for f in /tmp /dev/shm /data; do echo awake >$f/note; done")
	r.sandbox("resize", id, "--memory", "256Mi")
	r.RestoreBackup(r.backup(release))
	r.expect(id, "cat /tmp/note /dev/shm/note /data/note", "awake\nawake\nawake")
	r.sandbox("delete", id)
}

func TestRunningSandboxes(t *testing.T) {
	t.Run("runsc", func(t *testing.T) { checkRunningSandboxes(t, "runsc") })
	t.Run("oci", func(t *testing.T) { checkRunningSandboxes(t, "oci") })
}

func TestRunningMicroVMs(t *testing.T) {
	tier.Long(t)
	checkRunningSandboxes(t, "microvm")
}

// The writer puts each number first into its volume and then into its own files, so one moment has no other order.
func checkRunningSandboxes(t *testing.T, driver string) {
	r := start(t, cluster.Options{Env: service.DriverEnv(driver)})
	r.Must("volume", "create", "data", "--size", "32Mi")
	r.Must("volume", "create", "results", "--size", "32Mi")
	writer := r.sandbox("create", "base", "--volume", "data:/data")
	throwaway := r.sandbox("create", "base", "--volume", "results:/results", "--throwaway")
	r.shell(throwaway, "echo result >/results/file")
	r.shell(writer, `(n=0; while :; do n=$((n+1)); for d in /data /root; do echo $n >$d/new; mv $d/new $d/n; done; done) >/dev/null 2>&1 &
		until [ -e /root/n ]; do sleep 0.1; done`)
	floor := r.shell(writer, "cat /root/n")

	archive := filepath.Join(t.TempDir(), "archive")
	if got := r.Try("backup", archive); got.Code != 0 || !strings.Contains(got.Stderr, throwaway) || strings.Contains(got.Stderr, writer) {
		t.Fatalf("the backup: %+v", got)
	}
	r.shell(writer, "read n </root/n; until [ $(cat /root/n) != $n ]; do sleep 0.1; done")
	r.Eventually("the removal of the copies", func() bool { return len(hostdisk.Of(t, r.Cluster).Glob("*", "copy-*")) == 0 })
	r.RestoreBackup(archive)
	r.awaitPause(writer)
	if got := r.Try("sandbox", "resume", writer); got.Code != 0 || !strings.Contains(got.Stderr, "backup was taken; its files are those of") {
		t.Fatalf("the resume: %+v", got)
	}
	r.shell(writer, "set -x; read own </root/n; read volume </data/n; [ $own -ge "+floor+" ]; [ $volume = $own ] || [ $volume = $((own+1)) ]")
	r.sandbox("delete", writer)
	r.Eventually("a free volume", func() bool { return !strings.Contains(r.Must("volume", "list"), throwaway) })
	reader := r.sandbox("create", "base", "--volume", "results:/results")
	r.expect(reader, "cat /results/file", "result")
	r.sandbox("delete", reader)
}

// MariaDB is not in the archive, and says that the sandbox runs, in a later generation.
func TestRestoredSandboxWakesBesideALaterDatabase(t *testing.T) {
	tier.Slice(t)
	r := start(t, cluster.Options{Database: cluster.MariaDB, Roles: cluster.SandboxRoles})
	id := r.sandbox("create", "base", "--idle-pause", "5s")
	r.shell(id, "echo paused >/tmp/note")
	r.awaitPause(id)
	archive := r.backup(func() { r.shell(id, "echo awake >/tmp/note") })
	r.shell(id, "true")
	r.Process("master").Kill()
	r.RestoreBackup(archive)
	r.awaitPause(id)
	r.expect(id, "cat /tmp/note", "paused")
	r.sandbox("delete", id)
}

func TestBackupFailsWithoutARunningSandbox(t *testing.T) {
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles})
	r.Must("volume", "create", "data", "--size", "32Mi")
	id := r.sandbox("create", "base", "--volume", "data:/data")
	r.Process("cubelet").Kill()
	archive := filepath.Join(r.Dir, "archive")
	if got := r.Try("backup", archive); got.Code == 0 || !strings.Contains(got.Stderr, id+" (its cubelet is not running)") {
		t.Errorf("by default: %+v", got)
	}
	if got := r.Try("backup", "--strict=false", archive); got.Code != 0 || !strings.Contains(got.Stderr, id) || !strings.Contains(got.Stderr, "attached volume") {
		t.Errorf("not strict: %+v", got)
	}
	r.Spawn("cubelet", "cubelet")
	r.WaitReady()
	r.Must("backup", archive+"2")
	r.sandbox("delete", id)
}

// counter is an agent that writes the number of each step to all of its files.
type counter struct {
	id, files string
	undoes    bool
	paused    atomic.Int64 // the last step that an idle pause has followed
}

func (a *counter) step(ctx context.Context, c *client.Client, n int64) error {
	exit, err := c.Exec(ctx, client.ExecRequest{SandboxID: a.id, Command: []string{"sh", "-ec", fmt.Sprintf("for f in %s; do echo %d >$f; done", a.files, n)}}, io.Discard, io.Discard)
	if err == nil && exit.Code != 0 {
		err = fmt.Errorf("%+v", exit)
	}
	if err != nil || !a.undoes {
		return err
	}
	snapshot, err := c.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: a.id})
	if err != nil {
		return err
	}
	if _, err := c.RollbackSandbox(ctx, client.RollbackRequest{SandboxID: a.id, SnapshotID: snapshot.SnapshotID}); err != nil {
		return err
	}
	return c.DeleteSnapshot(ctx, snapshot.SnapshotID)
}

func TestBackupsOfBusyAgents(t *testing.T) {
	tier.Slice(t)
	r, seed := start(t, cluster.Options{}), tier.Seed(t)
	working, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	var agents []*counter
	for i, volumes := range [][]string{nil, nil, {"a"}, {"b", "c"}} {
		a := &counter{id: r.create("true", volumes...), files: "/tmp/n /dev/shm/n", undoes: volumes == nil}
		for _, name := range volumes {
			a.files += " /" + name + "/n"
		}
		agents = append(agents, a)
		group.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(i)))
			for n := int64(1); working.Err() == nil; n++ {
				if err := a.step(t.Context(), r.Master, n); err != nil {
					t.Errorf("step %d of %s: %v", n, a.id, err)
					return
				}
				for !r.isPaused(a.id) && backoff.Sleep(working, 100*time.Millisecond) == nil {
				}
				a.paused.Store(n)
				time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
			}
		})
	}
	floors := map[string][]int64{} // by archive
	for round := range int64(tier.Size(1, 3, 10)) {
		var floor []int64
		for _, a := range agents {
			r.Eventually("a step of "+a.id, func() bool { return a.paused.Load() > round || t.Failed() })
			floor = append(floor, a.paused.Load())
		}
		floors[r.backup(func() {})] = floor
	}
	stop()
	group.Wait()

	for archive, floor := range floors {
		r.RestoreBackup(archive)
		for i, a := range agents {
			same := fmt.Sprintf(`read n </tmp/n; [ $n -ge %d ]; for f in %s; do read m <$f; [ $m = $n ]; done`, floor[i], a.files)
			r.Eventually("the end of the step that "+a.id+" may be in", func() bool { return r.Try("sandbox", "exec", a.id, "--", "sh", "-ec", same).Code == 0 })
		}
		for _, snapshot := range r.ReadySnapshots("") {
			r.sandbox("delete", r.sandbox("create", snapshot))
			r.Must("snapshot", "delete", snapshot)
		}
		for _, a := range agents {
			r.sandbox("delete", a.id)
		}
	}
}
