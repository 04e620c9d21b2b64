package rules

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// largeDisk is more than a full host has left, and more than it frees in the background.
const largeDisk = 160 * mib

// newSleeperOf pauses a sandbox with so many bytes of files.
func (c *cluster) newSleeperOf(bytes int64) sleeper {
	c.t.Helper()
	id := c.create(rig.Template)
	sum, err := c.Shell(c.t.Context(), id, fmt.Sprintf("head -c %d /dev/urandom >/root/file; echo $$ >/dev/shm/file; %s", bytes, sumOfFiles))
	c.Check(err)
	c.Must("sandbox", "pause", id)
	return sleeper{id, sum}
}

// leftOn returns the disk space that a host has for a create, once it has reported all that the master shows there.
func (c *cluster) leftOn(id string) int64 {
	c.t.Helper()
	list, err := c.API.ListSandboxes(c.t.Context(), client.SandboxQuery{})
	c.Check(err)
	running := len(slices.DeleteFunc(list, func(s client.Sandbox) bool { return s.HostID != id || s.Status != client.SandboxRunning }))
	h := c.awaitHost(id, "its running sandboxes", func(h *client.Host) bool { return h.Sandboxes == running })
	return h.Allocatable.DiskBytes - h.Allocated.DiskBytes - h.WakeRoomBytes
}

// fill adds paused sandboxes to both hosts until neither has room for a large sandbox.
func (c *cluster) fill() (added []sleeper) {
	c.t.Helper()
	for i, h := range c.Hosts {
		other := c.Hosts[1-i].ID
		c.Must("host", "cordon", other)
		for c.leftOn(h.ID) > largeDisk-20*mib {
			added = append(added, c.newSleeperOf(50*mib))
		}
		c.Must("host", "uncordon", other)
	}
	return added
}

func (c *cluster) countEvicted(all []sleeper) int {
	return len(slices.DeleteFunc(c.evicted(all...), func(evicted bool) bool { return !evicted }))
}

// Each operation is tried once, and needs the space of paused sandboxes.
func TestHostsFullOfPausedSandboxes(t *testing.T) {
	tier.Long(t)
	c := startCluster(t, rig.Options{Hosts: 2})
	c.Hosts[0].LimitDisk(new(int64(480 * mib)))
	c.Hosts[1].LimitDisk(new(int64(400 * mib)))
	large := fmt.Sprint(largeDisk/mib, "Mi")
	source := c.createOnFirst(rig.Template, "--disk", large)
	c.shell(source, "echo running >/root/file", "")
	buildContext := t.TempDir()
	c.Check(os.WriteFile(filepath.Join(buildContext, "Dockerfile"), []byte("FROM "+rig.Template+"\nRUN echo built >/built\n"), 0o600))

	var all []sleeper
	onFullHosts := func(args ...string) string {
		t.Helper()
		all = append(all, c.fill()...)
		before := c.countEvicted(all)
		out := c.Must(args...)
		after := c.countEvicted(all)
		t.Logf("%s %s: %d of %d paused sandboxes were evicted before it, and %d after it", args[0], args[1], before, len(all), after)
		if after == before {
			t.Errorf("%q needed no eviction", args)
		}
		return out
	}
	onFullHosts("tpl", "build", buildContext, "--alias", "built", "--build-disk", large, "--writable-layer-size", "64Mi")
	built := c.create("built")
	c.shell(built, "cat /built", "built")
	c.Must("sandbox", "delete", built)

	clone := onFullHosts("sandbox", "clone", source)
	c.shell(clone, "cat /root/file", "running")
	c.Must("sandbox", "delete", clone)

	batch := strings.Fields(onFullHosts("sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi", "--disk", large, "--count", "2"))
	if len(batch) != 2 {
		t.Fatalf("the batch has made %q", batch)
	}
	c.Must("sandbox", "delete", batch[0], batch[1])

	onFullHosts("host", "drain", "host0", "--move", "--wait", "--timeout", "3m")
	c.Eventually("an empty host0", c.Hosts[0].CheckEmpty)
	c.shell(source, "cat /root/file", "running")

	for _, s := range all { // Only host1 is left, so most of these evict another.
		c.Must("sandbox", "resume", s.id)
		c.shell(s.id, sumOfFiles, s.sum)
		c.Must("sandbox", "pause", s.id)
	}
}

// A snapshot finds out that it lacks space while its sandbox is frozen. What it lacks is the wake room of a paused
// sandbox that has saved almost nothing.
func TestSnapshotEvictsForTheWakeRoom(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 1})
	c.Hosts[0].LimitDisk(new(int64(1024 * mib)))
	tiny := c.create(rig.Template, "--disk", "860Mi")
	c.Must("sandbox", "pause", tiny)
	source := c.create(rig.Template, "--disk", "128Mi")
	sum, err := c.Shell(t.Context(), source, "head -c 80000000 /dev/urandom >/root/file; md5sum </root/file")
	c.Check(err)

	snapshot := c.Must("sandbox", "snapshot", source)
	if !c.info(tiny).Evicted {
		t.Error("the snapshot has taken the wake room")
	}
	c.shell(c.create(snapshot), "md5sum </root/file", sum)

	_, errs, err := c.Try("sandbox", "create", rig.Template, "--disk", "900Mi")
	for _, want := range []string{"no_capacity", "disk quota is 1024 MiB", "for sandboxes, snapshots and volumes", "delete snapshots"} {
		if err == nil || !strings.Contains(errs, want) {
			t.Errorf("the refusal lacks %q: %s", want, errs)
		}
	}
}

// A create may upload at most 1.5 times the bytes of the fewest sandboxes, taken in order, that give it room.
func TestCreateEvictsNoMoreThanItNeeds(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 1, Env: []string{"PADDOCK_SWEEP_INTERVAL=1m"}}) // Nothing leaves in the background.
	// The first upload also stores the runtime, which all later ones share.
	first := c.create(rig.Template)
	c.Check(c.pauseDurably(first))
	c.Must("sandbox", "resume", first)
	c.Must("sandbox", "delete", first)

	var all []sleeper
	for _, size := range []int64{12, 6, 20, 24, 1} { // The last keeps the wake room the same.
		all = append(all, c.newSleeperOf(size*mib))
	}
	c.leaveRoomFor70MiB(all...)
	const lacking = 30 * mib
	var fewest int64
	want := make([]bool, len(all))
	for i := 0; fewest < lacking; i++ {
		fewest += c.info(all[i].id).SavedBytes
		want[i] = true
	}

	before := c.storedSizes()
	c.Must("sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi", "--disk", "100Mi")
	var uploaded int64
	for path, size := range c.storedSizes() {
		uploaded += size - before[path]
	}
	ratio := float64(uploaded) / float64(fewest)
	t.Logf("the create uploaded %d bytes, and the fewest sandboxes have saved %d: a ratio of %.2f", uploaded, fewest, ratio)
	if got := c.evicted(all...); !slices.Equal(got, want) || ratio > 1.5 {
		t.Errorf("these sandboxes were evicted: %v; want %v, and a ratio of at most 1.5", got, want)
	}
}
