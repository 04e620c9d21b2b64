// Package hostdisk gives a cubelet a disk of its own, which a test can fill, measure, search and damage.
package hostdisk

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/cluster"
)

// Disk is the directory of a cubelet.
type Disk struct {
	TB  testing.TB
	Dir string
}

// Of returns the disk of a cluster's only host.
func Of(tb testing.TB, c *cluster.Cluster) Disk { return Disk{tb, filepath.Join(c.DataDir, "cubelet")} }

// ClusterDir returns a value for cluster.Options.Dir with which the cubelet has an ext4 file system to itself.
func ClusterDir(tb testing.TB) string {
	dir := networktest.TempDir(tb, "data")
	d := Disk{tb, filepath.Join(dir, "data", "cubelet")}
	d.check(os.MkdirAll(d.Dir, 0o700))
	const script = `truncate -s 3G "$0"; mke2fs -q -t ext4 -m0 "$0"; mount -o loop "$0" "$1"`
	if out, err := exec.Command("sh", "-ec", script, filepath.Join(dir, "disk"), d.Dir).CombinedOutput(); err != nil {
		tb.Fatalf("%v: %s", err, out)
	}
	tb.Cleanup(func() { d.check(unix.Unmount(d.Dir, unix.MNT_DETACH)) })
	return dir
}

func (d Disk) check(err error) {
	d.TB.Helper()
	if err != nil {
		d.TB.Fatal(err)
	}
}

// Glob returns the paths that match the joined parts.
func (d Disk) Glob(parts ...string) []string {
	paths, err := filepath.Glob(filepath.Join(parts...))
	d.check(err)
	return paths
}

// Snapshot returns the directory of a snapshot.
func (d Disk) Snapshot(id string) string { return filepath.Join(d.Dir, "snapshots", id) }

// Sandbox returns the directory and the record of a sandbox.
func (d Disk) Sandbox(id string) (string, journal.Entry) {
	boxes := journal.Journal{Dir: filepath.Join(d.Dir, "sandboxes")}
	entries, _, err := boxes.List()
	d.check(err)
	i := slices.IndexFunc(entries, func(e journal.Entry) bool { return e.ID == id })
	if i < 0 {
		d.TB.Fatalf("%s has no sandbox %s", d.Dir, id)
	}
	return boxes.Path(entries[i].BoxID()), entries[i]
}

// Paused returns the directory of a paused sandbox's saved state.
func (d Disk) Paused(id string) string {
	dir, e := d.Sandbox(id)
	return filepath.Join(dir, e.Saved.Dir)
}

// Drafts returns the directories of unfinished snapshots and pauses.
func (d Disk) Drafts() []string {
	return append(d.Glob(d.Snapshot("*"+savedstate.DraftSuffix)), d.Glob(d.Dir, "sandboxes", "*", "kept-*"+savedstate.DraftSuffix)...)
}

func (d Disk) hasNewPack(dir string) bool {
	return slices.ContainsFunc(d.Glob(dir, "*", "*.pack"), func(path string) bool {
		var st unix.Stat_t
		return unix.Stat(path, &st) == nil && st.Nlink == 1
	})
}

// Used returns the bytes in use, which include deleted files that are still open.
func (d Disk) Used() int64 {
	d.requireOwnFileSystem()
	var st unix.Statfs_t
	d.check(unix.Statfs(d.Dir, &st))
	return int64(st.Blocks-st.Bfree) * st.Bsize
}

func (d Disk) requireOwnFileSystem() {
	var own, parent unix.Stat_t
	d.check(unix.Stat(d.Dir, &own))
	d.check(unix.Stat(filepath.Dir(d.Dir), &parent))
	if own.Dev == parent.Dev {
		d.TB.Fatal("the cluster needs hostdisk.ClusterDir")
	}
}

// WhileFull calls save with only so many bytes free. If late is set, the disk fills once the cubelet
// has checked its space and begun a pack, so save may also succeed.
func (d Disk) WhileFull(cubelet *cluster.Process, free int64, late bool, save func() error) error {
	d.requireOwnFileSystem()
	filler, err := unix.Open(d.Dir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	d.check(err)
	defer unix.Close(filler)
	fill := func() {
		cubelet.Signal(unix.SIGSTOP)
		defer cubelet.Signal(unix.SIGCONT)
		d.check(unix.Syncfs(filler)) // returns the blocks of deleted files
		var size int64
		for step := int64(1 << 30); step >= 4096; {
			if unix.Fallocate(filler, 0, size, step) == nil {
				size += step
			} else {
				step /= 8
			}
		}
		d.check(unix.Ftruncate(filler, size-free))
	}
	if !late {
		fill()
		return save()
	}
	done := make(chan error, 1)
	go func() { done <- save() }()
	for len(done) == 0 && !slices.ContainsFunc(d.Drafts(), d.hasNewPack) {
		time.Sleep(time.Millisecond)
	}
	fill()
	return <-done
}
