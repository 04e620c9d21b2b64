package rules

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestRecoverOnEmptyHost(t *testing.T) { play(t, backupAndStoreOnly) }

func TestRecoverBesideHosts(t *testing.T) {
	tier.Long(t)
	play(t, retainedCopy, failedCreateAfterRestore, damagedNewerCopy, restoredHostAndDatabase, consentBeforeRecovery, movedAfterBackup, emptyDatabase)
}

func (c *cluster) databaseFile() string { return filepath.Join(c.Dir, "control", "paddock.db") }

// backUp returns once every host has sent a later heartbeat, whose answer lets it detect a restore.
func (c *cluster) backUp() string {
	backup := filepath.Join(c.Dir, "backup.db")
	c.Check(store.CopySQLite(c.t.Context(), c.databaseFile(), backup))
	copied := time.Now()
	for _, h := range c.Hosts {
		c.Eventually("a heartbeat of "+h.ID, func() error {
			shown, err := c.API.GetHost(c.t.Context(), h.ID)
			if err != nil {
				return err
			}
			at, err := time.Parse(time.RFC3339, shown.HeartbeatAt)
			if err == nil && !at.After(copied) {
				err = errors.New("its last was at " + shown.HeartbeatAt)
			}
			return err
		})
	}
	return backup
}

// restore restarts the control roles on a backup, or on an empty database.
func (c *cluster) restore(backup string, env ...string) {
	c.Master.Kill()
	c.Center.Kill()
	file := c.databaseFile()
	err := errors.Join(c.db.Close(), os.RemoveAll(file+"-wal"), os.RemoveAll(file+"-shm"), os.Remove(file))
	if c.Check(err); backup != "" {
		c.Check(os.Rename(backup, file))
	}
	c.Master.Start(env...)
	c.Center.Start()
	c.db, err = store.Open(c.t.Context(), store.Options{DSN: "sqlite:" + file})
	c.Check(err)
}

// awaitSuspension waits until the master has compared these locations.
func (c *cluster) awaitSuspension(locations ...string) {
	c.t.Helper()
	c.Eventually("a suspension", func() error {
		own, err := c.API.Installation(c.t.Context())
		for _, l := range locations {
			if !strings.Contains(fmt.Sprint(own.Suspensions), l) {
				return errors.Join(err, fmt.Errorf("%v lacks %s", own.Suspensions, l))
			}
		}
		return nil
	})
}

// recovers checks the items of a dry run, and then of the recovery itself.
func (c *cluster) recovers(flags []string, want ...string) {
	c.t.Helper()
	slices.Sort(want)
	for _, dryRun := range []bool{true, false} {
		out, _, err := c.Try(append([]string{"recover", "-o", "json", fmt.Sprint("--dry-run=", dryRun)}, flags...)...)
		if fails := !dryRun && strings.Contains(fmt.Sprint(want), "keep "); fails != (err != nil) {
			c.t.Fatalf("dry run %v: %v\n%s", dryRun, err, out)
		}
		var resp client.RecoverResponse
		c.Check(json.NewDecoder(strings.NewReader(out)).Decode(&resp))
		var got []string
		for _, item := range resp.Items {
			got = append(got, item.Action+" "+cmp.Or(item.Name, item.ID))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			c.t.Fatalf("dry run %v: got %s, want %q", dryRun, out, want)
		}
	}
}

// useVolume runs a script with a volume at /data, and makes the volume durable.
func (c *cluster) useVolume(name, script, want string) {
	c.t.Helper()
	id := c.create(rig.Template, "--volume", name+":/data")
	c.shell(id, script, want)
	c.Must("sandbox", "delete", id)
	c.Must("volume", "persist", name)
}

func (c *cluster) mount(name string) error {
	_, err := c.API.CreateSandbox(c.t.Context(), client.SandboxCreateRequest{TemplateID: rig.Template, NamedVolumes: []client.NamedVolumeMount{{Name: name, Path: "/data"}}})
	return err
}

func (c *cluster) storedFiles(suffix string) []string {
	files, err := filepath.Glob(filepath.Join(c.stateDir(), "*"+suffix))
	c.Check(err)
	return files
}

// The only host and the database are lost. Every kind of change has followed the backup.
func backupAndStoreOnly(c *cluster) {
	ctx := c.t.Context()
	c.Must("host", "cordon", "host1")
	for _, name := range []string{"held", "unused", "deleted"} {
		c.Must("volume", "create", name, "--size", "16Mi")
	}
	c.useVolume("deleted", "true", "")
	changed := c.create(rig.Template, "--volume", "held:/data", "--name", "changed")
	c.Check(c.pauseDurably(changed))
	backup := c.backUp()

	c.Must("sandbox", "resume", changed)
	c.shell(changed, "echo later >/data/file; httpd -p 8080", "")
	c.Check(c.pauseDurably(changed))
	c.useVolume("unused", "echo first >/data/file", "")
	info, err := c.API.GetTemplate(ctx, rig.Template)
	c.Check(err)
	c.Must("tpl", "create-from-image", "--image", info.ImageInfo, "--alias", "newer", "--writable-layer-size", "96Mi", "--distribution", "on_demand")
	c.Must("tpl", "share", "newer")
	c.Must("tenant", "create", "acme")
	created, err := client.New(c.URL, c.Must("key", "create", "--tenant", "acme", "--name", "test"), client.WithInsecureHTTP()).CreateSandbox(ctx, client.SandboxCreateRequest{
		TemplateID: "newer", Name: "added", Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "1", Mem: "128Mi"}}},
	})
	c.Check(err)
	added := created.SandboxID
	c.shell(added, "echo added >/root/file", "")
	snapshot, unwanted := c.Must("sandbox", "snapshot", "--durable", added), c.Must("sandbox", "snapshot", "--durable", added)
	c.Check(c.pauseDurably(added))
	c.Master.Start("PADDOCK_SWEEP_INTERVAL=1h") // so that the deleted data stays in the store
	c.soon("volume", "delete", "deleted")
	c.Must("snapshot", "delete", unwanted)

	c.Hosts[0].Wipe()
	c.Master.Kill()
	stored := c.storedFiles(".manifest")
	c.restore(backup, rig.Impatient, "PADDOCK_DURABLE_RETENTION=1ms")
	c.awaitSuspension("saved state", "artifact", "host1")
	c.soon("host", "remove", "--force", "host0")
	c.Must("host", "uncordon", "host1")
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: changed}), "copy_outdated")
	c.failsWith(c.mount("unused"), "volume_lost")
	if left := c.storedFiles(".manifest"); !slices.Equal(left, stored) {
		c.t.Fatalf("the restored database left %q of %q", left, stored)
	}

	c.Master.Start()
	c.recovers(nil, "adopt changed", "adopt held", "adopt unused", "adopt added", "adopt "+snapshot, "delete deleted")
	c.recovers(nil)
	c.useVolume("unused", "cat /data/file", "first")
	c.soon("sandbox", "resume", "changed")
	c.shell(changed, "pidof httpd >/dev/null; cat /data/file", "later")
	c.Check(c.volumeIs("held", "IN_USE host1 OUTDATED"))
	c.soon("sandbox", "resume", "added", "--as-tenant", "acme")
	c.shell(added, "cat /root/file; rm /root/file", "added")
	c.Must("sandbox", "rollback", added, snapshot)
	c.shell(added, "cat /root/file", "added")
	c.failsWith(c.mount("deleted"), "volume_not_found")
	c.Must("sandbox", "delete", added)
	c.Must("snapshot", "delete", snapshot)
	if usage, err := c.API.GetTenantUsage(ctx, client.TenantUsageQuery{Tenant: "acme"}); err != nil || usage.Data[0].Current.StorageBytes != 0 {
		c.t.Fatalf("deleted copies still count: %+v, %v", usage, err)
	}
	c.Hosts[0].Boot()
}

// A replaced copy stays for its retention, and its removal is audited.
func retainedCopy(c *cluster) {
	id := c.create(rig.Template)
	c.Check(c.pauseDurably(id))
	first := c.manifest(id)
	c.Must("sandbox", "resume", id)
	c.Check(c.pauseDurably(id))
	gone := func(file string) {
		c.Eventually("the removal of "+file, func() error {
			if _, err := os.Stat(file); err == nil {
				return errors.New("it exists")
			}
			return nil
		})
	}
	other := c.create(rig.Template) // its removal shows that the collector has run
	c.Check(c.pauseDurably(other))
	deleted := c.manifest(other)
	c.Must("sandbox", "delete", other)
	gone(deleted)
	_, err := os.Stat(first)
	c.Check(err)
	c.Master.Start("PADDOCK_DURABLE_RETENTION=1s")
	gone(first)
	c.sql(`UPDATE audit SET action = action WHERE action = 'state.expire'`) // waits for the entry
	c.Master.Start()
}

// A volume has moved and changed since the backup, and only its new host has those writes.
func failedCreateAfterRestore(c *cluster) {
	c.Must("volume", "create", "data", "--size", "16Mi")
	c.Must("host", "cordon", "host1")
	c.useVolume("data", "echo first >/data/file", "")
	c.Must("host", "uncordon", "host1")
	backup := c.backUp()
	c.Hosts[0].Cubelet.Kill()
	c.Must("host", "cordon", "host0")
	id := c.create(rig.Template, "--volume", "data:/data")
	c.shell(id, "echo second >/data/file", "")
	c.Must("sandbox", "delete", id)

	c.restore(backup, rig.Impatient, "PADDOCK_SWEEP_INTERVAL=1h")
	c.awaitSuspension("host1")
	c.soon("host", "remove", "--force", "host0")
	if c.mount("data") == nil {
		c.t.Fatal("the older copy was mounted")
	}
	c.Master.Start()
	c.recovers(nil)
	c.soon("host", "quarantine", "recover", "host1", "--all")
	c.useVolume("data", "cat /data/file", "second")
	c.Hosts[0].Wipe()
	c.Hosts[0].Boot()
	c.Hosts[0].Await("healthy")
}

// A copy that cannot be adopted stays until an operator discards it, and the backup's copy needs consent.
func damagedNewerCopy(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.shell(id, "echo first >/root/file", "")
	c.Check(c.pauseDurably(id))
	backup := c.backUp()
	c.Must("sandbox", "resume", id)
	c.Check(c.pauseDurably(id))
	c.Hosts[0].Wipe()
	c.Check(os.Truncate(c.manifest(id), 40))
	c.restore(backup)
	c.awaitSuspension("saved state", "host1")
	c.removeFirst()
	c.recovers(nil, "keep "+id)
	c.recovers([]string{"--discard"}, "discard "+id)
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: id}), "copy_outdated")
	c.soon("sandbox", "resume", "--allow-outdated", id)
	c.shell(id, "cat /root/file", "first")
	c.Check(c.pauseDurably(id))
	c.Hosts[0].Boot()
	c.Hosts[0].Await("healthy")
}

// A host and the database both return to a time before a volume's first upload.
func restoredHostAndDatabase(c *cluster) {
	c.Must("volume", "create", "data", "--size", "16Mi")
	c.Must("sandbox", "delete", c.createOnFirst(rig.Template, "--volume", "data:/data"))
	c.whileOff(`cp -r $0/cubelet/volumes $0.volumes`)
	backup := c.backUp()
	c.useVolume("data", "echo later >/data/file", "")
	c.Master.Kill()
	c.whileOff(`cp $0.volumes/* $0/cubelet/volumes`)
	c.restore(backup)
	c.Hosts[0].Await("healthy")
	c.awaitSuspension("saved state", "host0", "host1")
	c.failsWith(c.mount("data"), "volume_lost")
	c.recovers(nil, "adopt data")
	c.Must("host", "cordon", "host0") // a mount there would replace the older data
	c.useVolume("data", "cat /data/file", "later")
	if _, stderr, _ := c.Try("host", "quarantine", "recover", "host0", "--all"); !strings.Contains(stderr, "has a later state") {
		c.t.Fatalf("the recovery of the older data: %q", stderr)
	}
	c.Must("host", "quarantine", "delete", "host0", "--all")
	c.Must("host", "uncordon", "host0")
}

// The sandbox ran after the backup, until its host lost power.
func TestRestoreAfterPowerLoss(t *testing.T) {
	tier.Long(t)
	c := newCluster(t)
	id := c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(id))
	backup := c.backUp()
	c.Must("sandbox", "resume", id)
	c.Master.Kill()
	c.whileOff("rm -r $0/cubelet/sandboxes/*/runtime $0/cubelet/sandboxes/*/origin") // It keeps no files.
	c.restore(backup)
	c.Eventually("the loss of the sandbox", func() error {
		s, err := c.API.GetSandbox(t.Context(), id)
		if err == nil && s.HostID != "" {
			err = errors.New("it has a host")
		}
		return err
	})
	c.Check(c.is(id, "PAUSED nowhere OUTDATED"))
}

// The sandbox ran after the backup, on a host that has not reported since the restore.
func TestRestoreWaitsForSilentHost(t *testing.T) {
	tier.Long(t)
	c := newCluster(t)
	id := c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(id))
	backup := c.backUp()
	c.Must("sandbox", "resume", id)
	c.shell(id, "echo later >/root/file", "")
	c.Check(c.pauseDurably(c.createOnFirst(rig.Template))) // the store reveals the restore
	c.Hosts[0].Cubelet.Kill()
	c.restore(backup)
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: id}), "host_unreachable", "host0 may have a later state")
	c.Hosts[0].Cubelet.Start()
	c.soon("sandbox", "resume", id)
	c.shell(id, "cat /root/file", "later")
}

// A sandbox and a volume have moved and changed since the backup, and their former host still has the old data.
func TestRestoreBesideFormerHolder(t *testing.T) {
	tier.Long(t)
	for name, retries := range map[string]bool{"users retry": true, "users wait": false} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			c.Must("volume", "create", "free", "--size", "16Mi")
			c.Must("volume", "create", "held", "--size", "16Mi")
			c.Must("host", "cordon", "host1")
			c.useVolume("free", "echo first >/data/file", "")
			id := c.createOnFirst(rig.Template, "--volume", "held:/data")
			c.Check(c.pauseDurably(id))
			backup := c.backUp()

			c.Hosts[0].Cubelet.Kill()
			c.Must("host", "cordon", "host0")
			c.soon("sandbox", "resume", id)
			c.shell(id, "echo later >/root/file; echo later >/data/file", "")
			writer := c.create(rig.Template, "--volume", "free:/data")
			c.shell(writer, "echo later >/data/file", "")
			c.Must("sandbox", "delete", writer)

			c.restore(backup)
			c.Hosts[0].Cubelet.Start()
			c.Hosts[0].Await("healthy")
			c.awaitSuspension("host1")
			if retries {
				c.failsWith(c.mount("free"), "volume_lost")
				c.failsWith(c.resume(client.ResumeRequest{SandboxID: id}), "copy_outdated")
			}
			c.recovers(nil)
			c.soon("host", "quarantine", "recover", "host1", "--all")
			c.soon("sandbox", "resume", id) // The quarantine has paused it if the steps above were slow.
			c.shell(id, "cat /root/file /data/file", "later\nlater")
			c.useVolume("free", "cat /data/file", "later")
		})
	}
}

// A user continues from the backup's copy. Neither history may then replace the other unasked.
func consentBeforeRecovery(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(id))
	backup := c.backUp()
	c.Must("sandbox", "resume", id)
	c.Check(c.pauseDurably(id))
	c.Hosts[0].Wipe()
	c.restore(backup)
	c.awaitSuspension("saved state", "host1")
	c.removeFirst()
	c.soon("sandbox", "resume", "--allow-outdated", id)
	c.Check(c.pauseDurably(id))
	c.recovers(nil, "keep "+id)
	c.Hosts[0].Boot()
	c.Hosts[0].Await("healthy")
}

// The operator recovers a moved sandbox before the master has learned that its former host lacks it.
func movedAfterBackup(c *cluster) {
	c.Must("volume", "create", "moved", "--size", "16Mi")
	id := c.createOnFirst(rig.Template, "--volume", "moved:/data")
	backup := c.backUp()
	c.Must("host", "drain", "host0", "--move")
	c.await(id, "RUNNING host1 OUTDATED")
	c.Eventually("an empty host0", c.Hosts[0].CheckEmpty)
	c.shell(id, "echo later >/data/file", "")
	c.Hosts[0].Cubelet.Kill()
	c.restore(backup, "PADDOCK_SWEEP_INTERVAL=1h")
	c.awaitSuspension("host1")
	_, err := c.API.RecoverQuarantined(c.t.Context(), "host1", id)
	c.failsWith(err, "state_conflict", "host0", "keep the quarantined item")
	c.Hosts[0].Cubelet.Start()
	c.soon("host", "quarantine", "recover", "host1", id)
	c.shell(id, "cat /data/file", "later")
	c.Master.Start()
	c.awaitSuspension("host0")
	c.Must("recover")
}

// The database is lost without a backup.
func emptyDatabase(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(id))
	c.Must("sandbox", "resume", id)
	c.shell(id, "echo later >/root/file", "")
	c.restore("")
	c.awaitSuspension("saved state", "artifact", "host0")
	c.Hosts[0].Await("healthy")
	c.Hosts[1].Await("healthy")
	if _, stderr, err := c.Try("recover", "--discard"); err == nil || !strings.Contains(stderr, "--take-over") {
		c.t.Fatalf("an empty database has claimed the store: %v: %s", err, stderr)
	}
	c.recovers([]string{"--take-over"}, "adopt "+id)
	c.sql(`UPDATE installation SET discard_us = 0 WHERE discard_us = 0`) // the failed command has left no intent
	c.soon("sandbox", "resume", id)
	c.shell(id, "cat /root/file", "later")
	c.create(rig.Template)
}
