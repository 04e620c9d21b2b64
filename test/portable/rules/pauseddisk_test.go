package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

const mib = 1 << 20

func (c *cluster) host(id string) *client.Host {
	c.t.Helper()
	h, err := c.API.GetHost(c.t.Context(), id)
	c.Check(err)
	return h
}

func (c *cluster) awaitHost(id, what string, ok func(*client.Host) bool) (h *client.Host) {
	c.t.Helper()
	c.Eventually(id+" to show "+what, func() error {
		if h = c.host(id); !ok(h) {
			return fmt.Errorf("it has allocated %+v of %+v, and %d bytes to wake", h.Allocated, h.Allocatable, h.WakeRoomBytes)
		}
		return nil
	})
	return h
}

func (c *cluster) refusesWith(code string, args ...string) {
	c.t.Helper()
	if _, errs, err := c.Try(args...); err == nil || !strings.Contains(errs, code) {
		c.t.Fatalf("%q: got %v, want %s", args, err, code)
	}
}

func TestPausedSandboxReservesWhatItSaved(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2, Disk: "4G", Env: []string{"PADDOCK_DURABLE_STATE=off"}})
	c.Must("host", "cordon", "host1")
	large := []string{"sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi", "--disk", "1Gi"}
	var ids []string
	var saved int64
	for i := range 4 {
		id := c.soon(large...)
		c.shell(id, fmt.Sprint("echo ", i, " >/root/file"), "")
		c.Must("sandbox", "pause", id)
		ids, saved = append(ids, id), saved+c.info(id).SavedBytes
	}
	c.awaitHost("host0", "the saved bytes", func(h *client.Host) bool { return h.Allocated.DiskBytes == saved && h.WakeRoomBytes > 1000*mib })
	idle := c.soon(append(large, "--idle-pause", "100ms")...)
	c.shell(idle, "echo idle >/root/file", "")
	c.awaitIdle(idle, "host0")

	// The disk has room for two to run. A create gets only the first place, and a resume also the second.
	running := c.soon(large...)
	c.refusesWith("no_capacity", large...)
	c.Check(c.resume(client.ResumeRequest{SandboxID: ids[0]}))
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: ids[1]}), "no_capacity", "disk")
	c.refusesWith("disk_full", "sandbox", "snapshot", running)

	woken := make(chan string, 1)
	go func() {
		out, err := c.Shell(t.Context(), idle, "cat /root/file")
		woken <- fmt.Sprint(out, " ", err)
	}()
	c.Eventually("a waiting wake-up", func() error {
		if queue := c.Must("sandbox", "queue", "-o", "json"); !strings.Contains(queue, "no_capacity") {
			return fmt.Errorf("the queue is %s", queue)
		}
		return nil
	})
	c.Must("sandbox", "pause", ids[0])
	if got := <-woken; got != "idle <nil>" {
		t.Fatalf("the wake-up returned %s", got)
	}
	c.awaitIdle(idle, "host0")

	// A durable one moves instead, and the setting survives the restart of a cubelet.
	c.Check(c.pauseDurably(ids[1]))
	c.Check(c.resume(client.ResumeRequest{SandboxID: ids[0]}))
	c.Must("host", "uncordon", "host1")
	c.Hosts[0].Cubelet.Start()
	c.Hosts[0].Await("healthy")
	c.soon("sandbox", "resume", ids[1])
	c.await(ids[1], "RUNNING host1 OUTDATED")
	c.shell(ids[1], "cat /root/file", "1")

	// A drain needs room only for what they saved, and to wake one.
	c.Must("sandbox", "delete", running, ids[0], ids[1])
	c.Must("host", "drain", "host0", "--move", "--wait")
	c.awaitHost("host1", "three sleepers", func(h *client.Host) bool { return h.Allocated.DiskBytes > 0 && h.Allocated.DiskBytes < 256*mib })

	c.Master.Start("PADDOCK_PAUSED_DISK=full")
	c.awaitHost("host1", "whole disks", func(h *client.Host) bool { return h.Allocated.DiskBytes == 3<<30 && h.WakeRoomBytes == 0 })
	c.Master.Start("PADDOCK_PAUSED_DISK=saved")
	c.awaitHost("host1", "the saved bytes", func(h *client.Host) bool { return h.Allocated.DiskBytes < 256*mib })
	c.shell(idle, "cat /root/file", "idle")
}
