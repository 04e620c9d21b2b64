package rules

import (
	"testing"

	"github.com/paddock-dev/paddock/test/portable/rig"
)

// Durable state is usable as soon as its holder returns with an empty disk, before a sweep has noticed the loss.
func TestWipedHostBeforeSweep(t *testing.T) {
	c := newCluster(t)
	c.Master.Start("PADDOCK_SWEEP_INTERVAL=1h")
	c.Must("host", "cordon", "host1")
	c.Must("volume", "create", "data", "--size", "16Mi")
	c.useVolume("data", "echo kept >/data/file", "")
	id := c.create(rig.Template)
	snapshots := map[string]string{}
	for _, use := range []string{"create", "rollback", "commit"} {
		c.shell(id, "echo "+use+" >/root/file", "")
		snapshots[use] = c.Must("sandbox", "snapshot", "--durable", id)
	}
	c.Check(c.pauseDurably(id))

	c.Hosts[0].Wipe()
	c.Hosts[0].Boot()
	c.Hosts[0].Await("healthy")
	c.soon("sandbox", "resume", id)

	clone := c.create(snapshots["create"])
	c.shell(clone, "cat /root/file", "create")
	c.Must("sandbox", "rollback", id, snapshots["rollback"])
	c.shell(id, "cat /root/file", "rollback")
	c.Must("sandbox", "delete", id, clone)
	c.Must("tpl", "commit", snapshots["commit"], "--alias", "committed")
	c.shell(c.create("committed", "--volume", "data:/data"), "cat /root/file /data/file", "commit\nkept")
}
