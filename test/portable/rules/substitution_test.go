package rules

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestSubstitution(t *testing.T) {
	tier.Long(t)
	play(t, restoredVolume, otherStore)
}

// A host's volume returns to a time before its copy.
func restoredVolume(c *cluster) {
	ctx := c.t.Context()
	use := func(script, want string) {
		id := c.createOnFirst(rig.Template, "--volume", "data:/data")
		c.shell(id, script, want)
		c.Must("sandbox", "delete", id)
	}
	await := func(want string) { c.Eventually(want, func() error { return c.volumeIs("data", want) }) }
	const restore = `cp $0.volumes/* $0/cubelet/volumes`
	c.Must("volume", "create", "data", "--size", "16Mi")
	use("echo old >/data/file", "")
	c.whileOff(`cp -r $0/cubelet/volumes $0.volumes`)
	use("echo new >/data/file", "")
	c.Must("volume", "persist", "data")
	c.whileOff(restore)
	await("AVAILABLE nowhere DURABLE")
	use("cat /data/file", "new")

	// Before the master notices, the host itself refuses an upload and a mount.
	c.Master.Start("PADDOCK_SWEEP_INTERVAL=1h")
	c.whileOff(restore)
	c.Must("sandbox", "delete", c.createOnFirst(rig.Template)) // waits for the host
	if _, err := c.API.PersistVolume(ctx, "data"); err == nil {
		c.t.Fatal("the older state has replaced the copy")
	}
	_, err := c.API.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: rig.Template, NamedVolumes: []client.NamedVolumeMount{{Name: "data", Path: "/data"}}})
	c.failsWith(err, "volume_lost", "paddock volume restore")
	c.Master.Start()
	await("LOST host0 OUTDATED")
	c.soon("volume", "restore", "data")
	use("cat /data/file", "new")
}

// A master with another directory changes nothing, until an operator gives up the first one.
func otherStore(c *cluster) {
	stored, local := c.createOnFirst(rig.Template), c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(stored))
	other := filepath.Join(c.Dir, "other-state")
	c.Master.Start("PADDOCK_STATE_DIR="+other, "PADDOCK_DURABLE_STATE=on")
	c.failsWith(c.pauseDurably(local), "not_durable", "all masters must share")
	c.Hosts[0].Cubelet.Kill()
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: stored}), "store_unavailable", "all masters must share")
	c.Hosts[0].Cubelet.Start()
	c.Check(errors.Join(c.is(stored, "PAUSED host0 DURABLE"), c.is(local, "PAUSED host0 local")))
	if entries, err := os.ReadDir(other); err != nil || len(entries) != 1 {
		c.t.Fatalf("the other store has more than its identity: %v, %v", entries, err)
	}

	c.Master.Kill()
	c.Check(os.RemoveAll(c.stateDir()))
	c.Master.Start()
	c.soon("recover", "--take-over", "--dry-run")
	c.failsWith(c.pauseDurably(local), "not_durable", "--take-over")
	c.Must("recover", "--take-over")
	c.soon("sandbox", "pause", "--durable", stored)
	_, lost := os.Stat(c.manifest(stored))
	c.Check(lost)
	c.Check(c.is(stored, "PAUSED host0 DURABLE"))
}
