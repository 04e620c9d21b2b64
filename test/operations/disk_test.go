package operations

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestTemplatesAndSnapshotsLeaveRoomForSandboxes(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	r := newRig(t)
	quiet, busy := r.create("base"), r.create("base")
	for _, command := range [][]string{{"tpl", "commit", busy}, {"sandbox", "snapshot", "--memory=false", busy}} {
		var last cluster.Result
		for last.Code == 0 {
			r.sh(busy, "head -c 50000000 /dev/urandom >/root/f")
			last = r.Try(command...)
		}
		r.mentions(last.Stderr, "disk_full", "reserve", "sandboxes")
	}
	sum := r.sh(quiet, "head -c 60000000 /dev/urandom >/root/f; md5sum /root/f")
	r.Must("sandbox", "pause", "--memory=false", quiet, busy)
	r.start("keep")
	// A full host has room to resume any one of its paused sandboxes, but not always two, so these take turns.
	r.Must("sandbox", "resume", busy)
	r.Must("sandbox", "pause", "--memory=false", busy)
	r.Must("sandbox", "resume", quiet)
	r.mentions(r.sh(quiet, "md5sum /root/f"), sum)
}

func TestAFullDiskCanBeEmptied(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	empty := r.start("keep").Allocatable.DiskBytes
	for _, inodes := range []bool{false, true} {
		running, paused := r.create("base"), r.create("base")
		r.sh(paused, "head -c 30000000 /dev/urandom >/root/f")
		r.Must("sandbox", "pause", paused)
		r.Stop("up")
		r.start("keep") // the write-ahead log is short again, and must grow
		r.fill(inodes)
		r.mentions(r.start("keep").Reason, "is full")
		r.fill(inodes)
		r.mentions(r.Must("sandbox", "list"), running, paused)
		r.mentions(r.Try("sandbox", "resume", paused).Stderr, "disk_full")
		r.Must("sandbox", "delete", running, paused)
		r.free()
	}
	saved := r.create("base")
	r.sh(saved, "head -c 50000000 /dev/urandom >/root/f")
	r.Must("sandbox", "pause", saved)
	if got := r.start("keep").Allocatable.DiskBytes; max(got-empty, empty-got) > 20<<20 {
		t.Errorf("saved state changed the capacity from %d to %d MiB", empty>>20, got>>20)
	}
}

func TestARemovedHostReturnsWithItsData(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.Must("volume", "create", "data", "--size", "16Mi")
	id, holder := r.create("base"), r.create("base", "--volume", "data:/data")
	r.sh(id, "echo precious >/root/f")
	snapshot := strings.TrimSpace(r.Must("sandbox", "snapshot", id))
	r.Must("sandbox", "pause", id, holder)
	r.Must("host", "drain", hostID)
	r.mentions(r.Must("host", "info", hostID), "draining, 2 sandboxes, 1 snapshots, 1 volumes left")

	r.Spawn("up", "master", "PADDOCK_HOST_STALE_AFTER=2s")
	r.awaitHost("a stale host", func(h *client.Host) bool { return h.Health == "unknown" })
	r.mentions(r.Try("host", "remove", "--force", hostID).Stderr, "lost paused sandbox "+id, "lost snapshot "+snapshot, "(data) of tenant default")
	r.start("keep")
	r.mentions(r.Must("host", "quarantine", "list", hostID), id, holder, snapshot)
	r.mentions(r.Must("host", "quarantine", "recover", hostID, "--all", "-o", "json"), id, holder, snapshot)
	r.Must("sandbox", "resume", id)
	r.Must("sandbox", "rollback", id, snapshot)
	r.mentions(r.sh(id, "head /root/f"), "precious")
	r.mentions(r.Must("volume", "info", "data"), holder)

	r.mentions(r.Try("host", "drain", hostID, "--force", "--wait").Stderr, "deletes paused sandbox "+holder, "not drained: 0 sandboxes, 1 snapshots, 1 volumes left")
	r.Stop("up")
	r.Check(os.RemoveAll(filepath.Join(r.disk, "cubelet", "volumes")))
	r.start("keep")
	r.Eventually("a lost volume", func() bool { return strings.Contains(r.Must("volume", "info", "data"), "LOST") })
}
