package portable

import (
	"testing"

	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// A microVM with a volume is drained to a second host and survives its loss. gVisor then mounts the volume.
func TestMicroVMMovesWithItsVolume(t *testing.T) {
	tier.Slice(t)
	c := rig.New(t, rig.Options{Hosts: 2, Env: service.DriverEnv("microvm")})
	create := func(driver string) string {
		return c.Must("sandbox", "create", rig.Template, "--driver", driver, "--memory", "128Mi", "--timeout", "1h", "--on-timeout", "pause", "--volume", "data:/data")
	}
	prints := func(id, host, want, script string) {
		t.Helper()
		contains(t, c.Must("sandbox", "info", id), host)
		if got, err := c.Shell(t.Context(), id, script); err != nil || got != want {
			t.Fatalf("%s: %q, %v; want %q", script, got, err, want)
		}
	}
	const read = "pidof sleep >/dev/null; echo $(cat /dev/shm/note /root/note /data/note)"

	c.Must("host", "cordon", "host1")
	c.Must("volume", "create", "data", "--size", "16Mi")
	id := create("microvm")
	prints(id, "host0", "", "echo memory >/dev/shm/note; echo root >/root/note; echo 1 >/data/note; exec >/data/deleted 2>&1; rm /data/deleted; sleep 1d &")
	c.Must("host", "uncordon", "host1")
	c.Must("host", "drain", "host0", "--move", "--wait", "--timeout", "6m")
	prints(id, "host1", "memory root 1", read+"; echo 2 >>/data/note")

	c.Must("sandbox", "pause", "--durable", id)
	c.Hosts[1].Wipe()
	c.Master.Start(rig.Impatient)
	c.Hosts[1].Await("unknown")
	c.Must("host", "remove", "host1", "--force")
	c.Master.Start()
	c.Must("host", "uncordon", "host0")
	c.Hosts[0].Await("healthy")
	c.Must("sandbox", "resume", id)
	prints(id, "host0", "memory root 1 2", read+"; echo 3 >>/data/note")
	c.Must("sandbox", "delete", id)

	id = create("runsc")
	prints(id, "host0", "1 2 3", "echo $(cat /data/*); echo 4 >>/data/note")
	c.Must("sandbox", "delete", id)
	id = create("microvm")
	prints(id, "host0", "1 2 3 4", "echo $(cat /data/*)")
	c.Must("sandbox", "delete", id)
	c.Must("volume", "delete", "data")
	c.Eventually("an empty host", c.Hosts[0].CheckEmpty)
}
