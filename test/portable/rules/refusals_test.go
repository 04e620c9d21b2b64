package rules

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

// Each removal alone is harmless, because the other host remains a home.
func TestLastTwoHomesAreNotRemovedTogether(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2})
	c.Must("host", "cordon", "host1")
	s := c.newSleeper(rig.Template)
	c.evict(s)
	c.Must("host", "cordon", "host0")

	var wg sync.WaitGroup
	var refusals [2]error
	for _, h := range c.Hosts {
		h.Cubelet.Kill()
	}
	for i, h := range c.Hosts {
		wg.Go(func() { _, _, refusals[i] = c.API.RemoveHostWithReport(t.Context(), h.ID, false) })
	}
	wg.Wait()
	named := func(err error) bool { return err != nil && strings.Contains(err.Error(), s.id) }
	if !named(refusals[0]) && !named(refusals[1]) {
		t.Errorf("no removal has named sandbox %s: %v", s.id, refusals)
	}
}

// The remedy for a lack of disk survives the errors that a wait and a resume add to it.
func TestLackOfDiskSaysWhatWouldFreeIt(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 1})
	paused := c.create(rig.Template, "--disk", "256Mi")
	c.Must("sandbox", "snapshot", paused)
	c.Must("sandbox", "pause", paused)
	c.create(rig.Template, "--disk", "256Mi")
	c.Must("host", "cordon", "host0") // It is then no home, so the paused sandbox stays on it.
	c.Hosts[0].LimitDisk(new(int64(400 * mib)))
	refused := func(args ...string) {
		t.Helper()
		_, errs, err := c.Try(args...)
		if err == nil || !strings.Contains(errs, "delete snapshots") {
			t.Errorf("%q does not say that a snapshot takes space: %s", args, errs)
		}
	}
	refused("sandbox", "resume", paused)
	c.Must("host", "uncordon", "host0")
	refused("sandbox", "create", rig.Template, "--disk", "256Mi", "--wait", "2s")
}

// Another program fills the disk under a paused sandbox that is not evicted.
func TestDurableSandboxLeavesAFullDisk(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2, Disk: "2G", Env: []string{"PADDOCK_PAUSED_DISK=full", "PADDOCK_DURABLE_STATE=off"}})
	durable, local := c.createOnFirst(rig.Template), c.createOnFirst(rig.Template)
	c.shell(durable, "echo saved >/root/file", "")
	c.Check(c.pauseDurably(durable))
	c.Must("sandbox", "pause", local)

	free, err := diskspace.Available(c.Hosts[0].DataDir)
	c.Check(err)
	c.Hosts[0].InMounts("fallocate", "-l", fmt.Sprint(free-32*mib), filepath.Join(c.Hosts[0].DataDir, "filler"))

	c.failsWith(c.resume(client.ResumeRequest{SandboxID: local}), "disk_full")
	c.Must("sandbox", "resume", durable)
	c.shell(durable, "cat /root/file", "saved")
}
