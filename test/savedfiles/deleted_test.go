package savedfiles_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	// writeMarkers assembles the markers in a process that exits, so that only the files have them. Those of /dev/shm are memory.
	writeMarkers = `set -e; lines() { awk "BEGIN { for (i = 0; i < $2; i++) print toupper(\"$1-marker\"), i }"; }
for dir in / /dev/shm; do
	cd $dir; lines live 10000 >live; head -c 8000000 /dev/urandom >>live
	for name in removed overwritten truncated; do lines deleted 10000 >$name; done
done`
	deleteMarkers = `set -e; for dir in / /dev/shm; do
	cd $dir; rm removed; dd if=/dev/urandom of=overwritten bs=4096 count=64 conv=notrunc; truncate -s 5 truncated
done`
	readFiles = "md5sum /live /overwritten /truncated /dev/shm/*"
)

var liveMarker, deletedMarker = []byte("LIVE-MARKER"), []byte("DELETED-MARKER")

func TestDeletedDataStaysWithItsHostAndTenant(t *testing.T) {
	tier.Slice(t)
	r := rig{cluster.Start(t, cluster.Options{Hosts: 2}), t}
	r.AddTemplate("base", service.BusyboxImage(t, r.Registry, "sh", "awk", "head", "rm", "dd", "truncate", "md5sum"), "--writable-layer-size", "64Mi")
	r.run("tpl", "share", "base")
	r.run("tenant", "create", "acme")
	r.run("host", "cordon", "host1")
	source, target := hostdisk.Disk{TB: t, Dir: filepath.Join(r.Dir, "host0", "cubelet")}, hostdisk.Disk{TB: t, Dir: filepath.Join(r.Dir, "host1", "cubelet")}
	id := r.run("sandbox", "create", "base", "--as-tenant", "acme")
	r.shell(id, writeMarkers)
	first := r.run("sandbox", "snapshot", id)
	r.shell(id, deleteMarkers)
	want := r.shell(id, readFiles)
	withMemory, filesOnly := r.run("sandbox", "snapshot", id), r.run("sandbox", "snapshot", "--memory=false", id)
	r.run("sandbox", "pause", id)
	r.run("snapshot", "delete", first)
	private := source.Find(source.Snapshot(withMemory), deletedMarker)
	if len(private) < 2 {
		t.Fatalf("the test needs deleted data in packs of both memory and files, but it is in %q", private)
	}
	onlyLive := func(what, dir string) {
		t.Helper()
		if live, deleted := source.Find(dir, liveMarker), source.Find(dir, deletedMarker); len(live) == 0 || len(deleted) > 0 {
			t.Errorf("%s has live data in %q, and deleted data in %q", what, live, deleted)
		}
	}
	intact := func(id string) {
		t.Helper()
		if got := r.shell(id, readFiles); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}

	exported := filepath.Join(t.TempDir(), "image")
	r.run("tpl", "commit", withMemory, "--alias", "committed", "--as-tenant", "acme")
	r.run("tpl", "export", "committed", "oci:"+exported, "--as-tenant", "acme")
	onlyLive("an export", exported)

	own, foreign := r.run("sandbox", "create", withMemory, "--as-tenant", "acme"), r.run("sandbox", "create", withMemory)
	if byOwn, byForeign := r.holdsAny(source, own, private), r.holdsAny(source, foreign, private); !byOwn || byForeign {
		t.Errorf("the owner's sandbox holds the packs: %t; another tenant's: %t", byOwn, byForeign)
	}
	intact(foreign)
	foreignFiles := r.run("sandbox", "create", filesOnly)
	r.run("sandbox", "pause", foreign, foreignFiles)
	onlyLive("another tenant's sandbox", source.Paused(foreign))
	onlyLive("another tenant's sandbox from files", source.Paused(foreignFiles))
	r.run("sandbox", "delete", own, foreign, foreignFiles)

	// The store is encrypted, so the test reads what another host installs from it.
	r.run("host", "uncordon", "host1")
	r.run("host", "drain", "host0", "--move", "--wait")
	onlyLive("an uploaded snapshot", target.Snapshot(withMemory))
	onlyLive("an uploaded snapshot of files", target.Snapshot(filesOnly))
	onlyLive("an uploaded sandbox", target.Paused(id))
	r.run("sandbox", "resume", id)
	intact(id)
	r.run("sandbox", "rollback", id, withMemory)
	intact(id)
	r.run("sandbox", "delete", id)
	r.run("snapshot", "delete", withMemory, filesOnly)
}

// holdsAny reports whether a sandbox's kernel has one of the packs open or mapped. All links to a pack have the same name.
func (r rig) holdsAny(disk hostdisk.Disk, id string, packs []string) bool {
	_, record := disk.Sandbox(id)
	process := fmt.Sprint("/proc/", record.Kernel.PID)
	for _, link := range append(disk.Glob(process, "fd", "*"), disk.Glob(process, "map_files", "*")...) {
		held, _ := os.Readlink(link) // it may have been closed
		for _, pack := range packs {
			if strings.Contains(held, filepath.Base(pack)) {
				return true
			}
		}
	}
	return false
}
