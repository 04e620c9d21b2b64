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

func TestAwakeSandboxIsSavedAsOfItsLastPause(t *testing.T) {
	for name, o := range map[string]cluster.Options{
		"shared pages": {}, "copied pages": {Env: []string{"PADDOCK_SHARE_MEMORY=false"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, o)
			id := r.create("echo paused >/tmp/note; echo memory >/dev/shm/note")
			r.awaitPause(id)
			release := r.keepAwake(id, "echo awake >/tmp/note")
			r.sandbox("resize", id, "--memory", "256Mi")
			r.RestoreBackup(r.backup(release))
			r.expect(id, "cat /tmp/note /dev/shm/note", "paused\nmemory")
			r.awaitPause(id)
			r.expect(id, "cat /tmp/note", "paused")
			r.sandbox("delete", id)
		})
	}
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

func TestAwakeWriterFailsAStrictBackup(t *testing.T) {
	tier.Slice(t)
	r := start(t, cluster.Options{})
	id := r.create("true", "data")
	r.awaitPause(id)
	release := r.keepAwake(id, "true")
	archive := filepath.Join(r.Dir, "archive")
	if got := r.Try("backup", "--strict", archive); got.Code == 0 || !strings.Contains(got.Stderr, id) {
		t.Errorf("strict: %+v", got)
	}
	if got := r.Try("backup", archive); got.Code != 0 || !strings.Contains(got.Stderr, id) || !strings.Contains(got.Stderr, "attached volume") {
		t.Errorf("not strict: %+v", got)
	}
	release()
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

func TestStrictBackupsOfBusyAgents(t *testing.T) {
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
			r.shell(a.id, fmt.Sprintf(`set -x; read n </tmp/n; [ $n -ge %d ]; for f in %s; do read m <$f; [ $m = $n ]; done`, floor[i], a.files))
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
