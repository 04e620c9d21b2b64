package portable

import (
	"testing"

	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestResizeLasts(t *testing.T) {
	tier.Long(t)
	c := rig.New(t, rig.Options{Hosts: 2, Env: []string{"PADDOCK_DURABLE_STATE=off"}})
	c.Must("host", "cordon", "host1")
	id := c.Must("sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi")
	const fill = "dd if=/dev/zero of=/dev/null bs=300M count=1"
	if _, err := c.Shell(t.Context(), id, fill); err == nil {
		t.Fatal("300 MiB fit into 128")
	}
	wantLarge := func(id, host string) {
		t.Helper()
		contains(t, c.Must("sandbox", "exec", id, "--", "sh", "-ec", fill+"; cat /proc/meminfo /sys/fs/cgroup/cpu/cpu.cfs_quota_us"), "458752 kB", "200000")
		if s, err := c.API.GetSandbox(t.Context(), id); err != nil || s.MilliCPU != 2000 || s.MemBytes != 448<<20 || s.HostID != host {
			t.Fatalf("got %+v, %v", s, err)
		}
	}
	c.Must("sandbox", "resize", id, "--cpu", "2", "--memory", "448Mi")
	wantLarge(id, "host0")

	// Without a master, only the journal can supply the size.
	c.Master.Kill()
	first := c.Host("host0")
	first.Cubelet.Start()
	c.Eventually("the cubelet's restart", func() error {
		list, _, err := first.Contents()
		if err == nil && (len(list) != 1 || list[0].GetResources().GetMemBytes() != 448<<20) {
			t.Fatalf("the host has %v", list)
		}
		return err
	})
	c.Master.Start()
	first.Await("healthy")
	wantLarge(id, "host0")

	c.Must("sandbox", "pause", id)
	c.Must("sandbox", "resume", id)
	wantLarge(id, "host0")

	clone := c.Must("sandbox", "clone", id)
	wantLarge(clone, "host0")
	c.Must("sandbox", "delete", clone)

	c.Must("host", "uncordon", "host1")
	c.Must("host", "drain", "host0", "--move", "--wait", "--timeout", "4m")
	wantLarge(id, "host1")
}
