package operations

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

const hostID = "small"

// rig is `paddock up` on a file system of its own. The data directory is a link to the root of that
// file system, which has lost+found and is mounted noexec.
type rig struct {
	*cluster.Cluster
	t    *testing.T
	disk string
}

func newRig(t *testing.T) *rig {
	dir := networktest.TempDir(t, "link")
	r := &rig{t: t, disk: filepath.Join(dir, "disk")}
	setup := exec.Command("sh", "-ec", "mkdir disk; ln -s disk link; truncate -s 1G image; mke2fs -q -t ext4 -m0 -N 4000 image; mount -o loop,noexec image disk")
	setup.Dir = dir
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(r.disk, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	link := filepath.Join(dir, "link")
	r.Cluster = cluster.Start(t, cluster.Options{Env: []string{"PADDOCK_DATA_DIR=" + link, "PADDOCK_NODE_ID=" + hostID}})
	r.DataDir = link
	r.AddTemplate("base", service.BusyboxImage(t, r.Registry, "head", "dd", "md5sum", "tee", "rm"), "--writable-layer-size", "64Mi")
	t.Cleanup(func() {
		r.Check(os.RemoveAll(r.filler()))
		r.Spawn("up", "up") // with on_stop: kill
		ctx := context.WithoutCancel(t.Context())
		r.Eventually("the deletion of all sandboxes and snapshots", func() bool {
			sandboxes, err := r.Master.ListSandboxes(ctx, client.SandboxQuery{})
			snapshots, errSnapshots := r.Master.ListSnapshots(ctx, "")
			for _, s := range sandboxes {
				err = errors.Join(err, r.Master.DeleteSandbox(ctx, s.SandboxID))
			}
			for _, n := range snapshots {
				err = errors.Join(err, r.Master.DeleteSnapshot(ctx, n.SnapshotID))
			}
			return errors.Join(err, errSnapshots) == nil
		})
	})
	return r
}

func (r *rig) filler() string { return filepath.Join(r.disk, "filler") }

// fill takes every free block of the disk, or every inode.
func (r *rig) fill(inodes bool) {
	_ = os.Mkdir(r.filler(), 0o700) // it may exist, and the disk may be full already
	for size := int64(1 << 30); size >= 4096; {
		f, err := os.CreateTemp(r.filler(), "")
		if err != nil {
			break
		}
		if !inodes && unix.Fallocate(int(f.Fd()), 0, 0, size) != nil {
			size /= 8
			_ = unix.Syncfs(int(f.Fd())) // returns the blocks of deleted files
		}
		r.Check(f.Close())
	}
	r.awaitHost("a host that names the full disk", func(h *client.Host) bool { return strings.Contains(h.Reason, "is full") })
}

func (r *rig) free() {
	r.Check(os.RemoveAll(r.filler()))
	r.WaitReady()
}

func (r *rig) awaitHost(what string, ok func(*client.Host) bool) (h *client.Host) {
	r.t.Helper()
	r.Eventually(what, func() bool {
		if !r.Process("up").Running() {
			r.t.Fatal("Paddock has exited")
		}
		var err error
		h, err = r.Master.GetHost(r.t.Context(), hostID)
		return err == nil && ok(h)
	})
	return h
}

// start kills Paddock if it runs, starts it, and waits for the host's first heartbeat.
func (r *rig) start(onStop string) *client.Host {
	r.t.Helper()
	began := time.Now()
	r.Spawn("up", "up", "PADDOCK_ON_STOP="+onStop)
	return r.awaitHost("the first heartbeat", func(h *client.Host) bool {
		at, err := time.Parse(time.RFC3339, h.RegisteredAt)
		return err == nil && at.After(began) && h.Revision > 0
	})
}

func (r *rig) create(args ...string) string {
	r.t.Helper()
	return strings.TrimSpace(r.Must(append([]string{"sandbox", "create"}, args...)...))
}

func (r *rig) sh(id, script string) string {
	r.t.Helper()
	return r.Must("sandbox", "exec", id, "--", "sh", "-ec", script)
}

// mentions fails the test unless text has all the parts.
func (r *rig) mentions(text string, parts ...string) {
	r.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			r.t.Fatalf("%q is missing from:\n%s", part, text)
		}
	}
}

// withLostRows runs work, and then restores the database as it was before.
func (r *rig) withLostRows(work func()) {
	database, saved := filepath.Join(r.disk, "paddock.db"), filepath.Join(r.t.TempDir(), "db")
	r.Check(store.CopySQLite(r.t.Context(), database, saved))
	work()
	r.Process("up").Kill()
	old, err := os.ReadFile(saved)
	r.Check(errors.Join(err, os.RemoveAll(database+"-wal"), os.RemoveAll(database+"-shm"), os.WriteFile(database, old, 0o600)))
	r.start("keep")
}
