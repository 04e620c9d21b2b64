package rules

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// play runs scenarios in one cluster, and checks that they leave nothing behind.
func play(t *testing.T, scenarios ...func(*cluster)) {
	c := newCluster(t)
	for _, scenario := range scenarios {
		scenario(c)
		c.clear()
	}
	c.awaitNoCopies()
}

func TestPlacementAndLimits(t *testing.T) {
	play(t, unavailableStore, fullStore, fullHost, forksOverflow, storageQuota)
}

func TestFailures(t *testing.T) {
	tier.Long(t)
	play(t, masterCrashes, wipedHost, returningHost, damagedCopies, restoredHost, returnAfterQuarantine, damagedQuarantinedVolume, restoredDatabase)
}

func unavailableStore(c *cluster) {
	c.Master.Kill()
	c.Check(errors.Join(os.RemoveAll(c.stateDir()), os.WriteFile(c.stateDir(), nil, 0o600)))
	c.Master.Start()
	id := c.createOnFirst(rig.Template)
	c.failsWith(c.pauseDurably(id), "not_durable", "host0")
	c.Check(c.is(id, "PAUSED host0 FAILED"))
	c.Must("sandbox", "resume", id)
	c.Check(os.Remove(c.stateDir()))
	c.Check(c.pauseDurably(id))
	c.Check(c.is(id, "PAUSED host0 DURABLE"))
	c.Must("sandbox", "resume", id)
	c.Check(c.is(id, "RUNNING host0 OUTDATED"))
}

// The store's disk fills up during an upload.
func fullStore(c *cluster) {
	c.awaitNoCopies()
	dir := c.stateDir()
	c.Eventually("the master's copy of runsc", func() error {
		return exec.Command("sh", "-ec", `ls $0/runtimes/*.record && rm -r $0/runtimes`, dir).Run()
	})
	c.Check(exec.Command("sh", "-ec", `mkdir $0.small; mount -t tmpfs -o size=1m tmpfs $0.small; cp -a $0/. $0.small; mount --bind $0.small $0; umount $0.small`, dir).Run())
	unmount := sync.OnceFunc(func() { c.Check(syscall.Unmount(dir, syscall.MNT_DETACH)) })
	defer unmount()
	id := c.createOnFirst(rig.Template)
	c.shell(id, "head -c 4000000 /dev/urandom >/root/file", "")
	c.failsWith(c.pauseDurably(id), "not_durable", "host0")
	c.Check(c.is(id, "PAUSED host0 FAILED"))
	c.Must("sandbox", "resume", id)
	c.shell(id, "wc -c </root/file", "4000000")
	unmount()
	c.Check(c.pauseDurably(id))
	c.Check(c.is(id, "PAUSED host0 DURABLE"))
}

// A sandbox, its snapshot and a volume leave a host that has no room for them.
func fullHost(c *cluster) {
	ctx := c.t.Context()
	c.Must("volume", "create", "data", "--size", "16Mi")
	writer := c.createOnFirst(rig.Template, "--volume", "data:/data")
	c.shell(writer, "echo kept >/data/file", "")
	_, err := c.API.PersistVolume(ctx, "data")
	c.failsWith(err, "volume_in_use")
	c.Check(c.pauseDurably(writer))
	c.Must("sandbox", "delete", writer)
	c.Check(c.volumeIs("data", "AVAILABLE host0 DURABLE"))

	id := c.createOnFirst(rig.Template)
	c.shell(id, "echo first >/root/file; httpd -p 8080", "")
	snapshot := c.Must("sandbox", "snapshot", id)
	c.shell(id, "echo second >/root/file", "")
	c.Must("sandbox", "pause", id)
	c.createOnFirst(rig.Template)
	c.createOnFirst(rig.Template)
	resume := client.ResumeRequest{SandboxID: id}
	c.failsWith(c.resume(resume), "no_capacity")
	c.Check(c.pauseDurably(id))
	rotated, err := c.API.RotateSandboxTokens(ctx, client.RotateTokensRequest{SandboxID: id})
	c.Check(err)

	// Both hosts have the same CPU and runtime, so the copy's record has to ask for others.
	c.sql(`UPDATE durable_copy SET needs = ? WHERE id = ?`, []byte(`{"cpu_features":["future"]}`), id)
	c.failsWith(c.resume(resume), "memory_incompatible", "host host1: its CPU lacks future", "--files-only")
	c.sql(`UPDATE durable_copy SET needs = ? WHERE id = ?`, []byte(`{"runtime":"future"}`), id)
	c.failsWith(c.resume(resume), "memory_incompatible", "host host1: it lacks runtime future", "--files-only")
	c.Check(c.is(id, "PAUSED host0 DURABLE"))
	c.sql(`UPDATE durable_copy SET needs = ? WHERE id = ?`, []byte(`{}`), id)

	c.Check(os.Remove(c.manifest(id)))
	c.failsWith(c.resume(resume), "durable_copy_missing")
	c.Check(c.pauseDurably(id))

	results := make(chan error, 3)
	for range cap(results) {
		go func() { results <- c.resume(resume) }()
	}
	c.Check(errors.Join(<-results, <-results, <-results))
	c.Check(c.is(id, "RUNNING host1 OUTDATED"))
	c.shell(id, "pidof httpd >/dev/null; cat /root/file", "second")
	c.Check(c.Hosts[1].Call(func(ctx context.Context, host1 hostpb.HostServiceClient) error {
		record, err := host1.GetRecord(ctx, &hostpb.GetRecordRequest{Id: id})
		if err == nil && record.GetAccessToken() != rotated.AccessToken {
			err = errors.New("the new host has the old token")
		}
		return err
	}))
	if list, err := c.API.ListDecisions(ctx, id); err != nil || list[len(list)-1].HostID != "host1" {
		c.t.Fatalf("the move has no decision: %+v, %v", list, err)
	}
	c.Must("sandbox", "rollback", id, snapshot)
	c.shell(id, "cat /root/file", "first")

	c.shell(c.create(rig.Template, "--volume", "data:/data"), "cat /data/file", "kept")
	c.Check(c.volumeIs("data", "IN_USE host1 OUTDATED"))
}

func forksOverflow(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.shell(id, "echo parent >/root/file; httpd -p 8080", "")
	_, err := c.API.CloneSandbox(c.t.Context(), client.CloneRequest{SandboxID: id, Count: 4})
	c.failsWith(err, "no_capacity")
	for _, fork := range strings.Fields(c.soon("sandbox", "clone", id, "--count", "3")) {
		c.shell(fork, "pidof httpd >/dev/null; cat /root/file", "parent")
	}
	c.clear()

	// Forks keep to the hosts that their parent was confined to.
	_, err = c.API.CloneSandbox(c.t.Context(), client.CloneRequest{SandboxID: c.create(rig.Template, "--node", "host0"), Count: 2})
	c.failsWith(err, "no_capacity")
}

func storageQuota(c *cluster) {
	c.Must("tpl", "share", rig.Template)
	c.Must("tenant", "create", "acme", "--max-storage", "1Mi")
	key := c.Must("key", "create", "--tenant", "acme", "--name", "test")
	var id string
	c.Eventually("the tenant's sandbox", func() error {
		created, err := client.New(c.URL, key, client.WithInsecureHTTP()).CreateSandbox(c.t.Context(), client.SandboxCreateRequest{
			TemplateID: rig.Template, Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "1", Mem: "128Mi"}}},
		})
		id = created.SandboxID
		return err
	})
	c.shell(id, "head -c 2000000 /dev/urandom >/root/file", "")
	c.failsWith(c.pauseDurably(id), "quota_exceeded", "not durable")
	c.Must("tenant", "set", "acme", "--max-storage", "1Gi")
	c.Check(c.pauseDurably(id))
	if usage, err := c.API.GetTenantUsage(c.t.Context(), client.TenantUsageQuery{Tenant: "acme"}); err != nil || usage.Data[0].Current.StorageBytes < 2000000 {
		c.t.Fatalf("the copy does not count: %+v, %v", usage, err)
	}
}

// The master dies before it publishes a copy, and before it changes a holder. The new host also lacks the template.
func masterCrashes(c *cluster) {
	crash := func(point string, call func() error) {
		c.Master.Start("PADDOCK_FAILPOINTS=master.durable." + point + "=crash")
		if call() == nil {
			c.t.Fatal("the master survives ", point)
		}
		c.Master.Start()
	}
	info, err := c.API.GetTemplate(c.t.Context(), rig.Template)
	c.Check(err)
	c.Must("tpl", "create-from-image", "--image", info.ImageInfo, "--alias", "lazy", "--writable-layer-size", "96Mi", "--distribution", "on_demand")
	id := c.createOnFirst("lazy")
	c.shell(id, "echo kept >/root/file; httpd -p 8080", "")
	crash("after_upload", func() error { return c.pauseDurably(id) })
	c.awaitNoCopies()
	c.await(id, "PAUSED host0 FAILED")
	c.Check(c.pauseDurably(id))
	c.Hosts[0].Cubelet.Kill()
	crash("after_install", func() error { return c.resume(client.ResumeRequest{SandboxID: id}) })
	c.Eventually("the removal of the abandoned install", c.Hosts[1].CheckEmpty)
	c.Check(c.is(id, "PAUSED host0 DURABLE"))
	c.Must("sandbox", "resume", "--files-only", id)
	c.shell(id, "pidof httpd || cat /root/file", "kept")
	c.Hosts[0].Cubelet.Start()
	c.Eventually("the removal of the former holder's data", c.Hosts[0].CheckEmpty)
}

// What the background uploads have stored survives a host that returns with an empty disk.
func wipedHost(c *cluster) {
	ctx := c.t.Context()
	c.Hosts[0].Cubelet.Start("PADDOCK_AUTOSAVE_INTERVAL=1s")
	c.Must("volume", "create", "data", "--size", "16Mi")
	writer := c.createOnFirst(rig.Template, "--volume", "data:/data")
	c.shell(writer, "echo old >/data/file", "")
	c.Must("sandbox", "delete", writer)
	paused, running := c.createOnFirst(rig.Template), c.createOnFirst(rig.Template)
	c.shell(paused, "echo kept >/root/file", "")
	snapshot := c.Must("sandbox", "snapshot", paused)
	c.Must("sandbox", "pause", paused)
	c.Master.Start("PADDOCK_DURABLE_STATE=auto")
	c.await(paused, "PAUSED host0 DURABLE")
	c.await(running, "RUNNING host0 OUTDATED")
	c.Eventually("a durable volume", func() error { return c.volumeIs("data", "AVAILABLE host0 DURABLE") })
	c.Master.Start()
	c.shell(c.create(rig.Template, "--volume", "data:/data"), "echo new >/data/file", "")

	c.Hosts[0].Wipe()
	c.Hosts[0].Boot()
	c.Hosts[0].Await("healthy") // its registration makes lost volumes available until the next sweep
	c.await(paused, "PAUSED nowhere DURABLE")
	c.await(running, "PAUSED nowhere OUTDATED")
	c.Eventually("a lost volume", func() error { return c.volumeIs("data", "LOST host0 OUTDATED") })
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: running}), "copy_outdated", "--allow-outdated")
	_, err := c.API.CloneSandbox(ctx, client.CloneRequest{SandboxID: running})
	c.failsWith(err, "copy_outdated")
	c.Must("sandbox", "update", running, "--port", "8081")
	c.Check(c.resume(client.ResumeRequest{SandboxID: running, AllowOutdated: true}))
	c.Must("sandbox", "delete", running)

	_, err = c.API.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: rig.Template, NamedVolumes: []client.NamedVolumeMount{{Name: "data", Path: "/data"}}})
	c.failsWith(err, "volume_lost", "paddock volume restore data")
	c.Eventually("the restore", func() error { _, err := c.API.RestoreVolume(ctx, "data"); return err })
	c.shell(c.create(rig.Template, "--volume", "data:/data"), "cat /data/file", "old")
	c.Must("tpl", "commit", snapshot, "--alias", "committed")
	c.shell(c.create("committed"), "cat /root/file", "kept")
	c.shell(c.soon("sandbox", "clone", paused), "cat /root/file", "kept")
}

// A host that was removed by mistake returns with writes that the copy lacks.
func returningHost(c *cluster) {
	c.Must("volume", "create", "data", "--size", "16Mi")
	id := c.createOnFirst(rig.Template, "--volume", "data:/data")
	c.Check(c.pauseDurably(id))
	c.Must("sandbox", "resume", id)
	c.shell(id, "echo later >/data/file", "")
	c.removeFirst()
	c.Check(c.is(id, "PAUSED nowhere OUTDATED"))
	c.Hosts[0].Cubelet.Start()
	c.recoverPaused("host0", id)
	c.shell(id, "cat /data/file", "later")
	c.Check(c.volumeIs("data", "IN_USE host0 OUTDATED"))
}

func (c *cluster) removeFirst() {
	c.Hosts[0].Cubelet.Kill()
	c.Master.Start(rig.Impatient)
	c.soon("host", "remove", "--force", "host0")
	c.Master.Start()
}

// The store has lost its chunks, so the data of a returning host is all that is left.
func damagedCopies(c *cluster) {
	c.Must("volume", "create", "data", "--size", "16Mi")
	id := c.createOnFirst(rig.Template, "--volume", "data:/data")
	c.shell(id, "echo kept >/data/file", "")
	c.Check(c.pauseDurably(id))
	other := c.createOnFirst(rig.Template)
	snapshot := c.Must("sandbox", "snapshot", "--durable", other)
	c.Must("sandbox", "delete", other)
	c.removeFirst()
	c.Check(os.RemoveAll(filepath.Join(c.stateDir(), "packs")))
	c.Hosts[0].Cubelet.Start()
	c.await(id, "PAUSED nowhere FAILED")
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: id}), "durable_copy_damaged")
	c.recoverPaused("host0", id)
	c.shell(id, "cat /data/file", "kept")
	c.soon("host", "quarantine", "recover", "host0", snapshot)
	c.soon("sandbox", "create", snapshot)
}

// whileOff runs a script on the data directory of host0, which is $0.
func (c *cluster) whileOff(script string) {
	h := c.Hosts[0]
	h.PowerOff()
	c.Check(exec.Command("sh", "-ec", script, h.DataDir).Run())
	h.Boot()
}

// A host's disk returns to a time before the last durable pause.
func restoredHost(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.Must("sandbox", "pause", id)
	c.whileOff(`cp -a $0 $0.backup`)
	c.soon("sandbox", "resume", id)
	c.shell(id, "echo later >/root/file", "")
	c.Check(c.pauseDurably(id))
	c.whileOff(`rm -r $0; mv $0.backup $0`)
	c.await(id, "PAUSED nowhere DURABLE")
	c.soon("sandbox", "resume", id)
	c.shell(id, "cat /root/file", "later")
}

// A host's disk returns to a time before a move. The sandbox and its volume move back once the old data is deleted.
func returnAfterQuarantine(c *cluster) {
	c.Must("volume", "create", "data", "--size", "16Mi")
	id := c.createOnFirst(rig.Template, "--volume", "data:/data")
	move := func(from, to int) {
		c.Must("host", "drain", c.Hosts[from].ID, "--move")
		c.await(id, "RUNNING "+c.Hosts[to].ID+" OUTDATED")
		c.Eventually("an empty "+c.Hosts[from].ID, c.Hosts[from].CheckEmpty)
		c.Must("host", "uncordon", c.Hosts[from].ID)
	}
	move(0, 1)
	move(1, 0) // gives the volume a generation there
	c.Must("sandbox", "pause", id)
	c.whileOff(`cp -a $0 $0.backup`)
	c.soon("sandbox", "resume", id)
	move(0, 1)
	c.shell(id, "echo later >/root/file; echo later >/data/file", "")
	c.whileOff(`rm -r $0; mv $0.backup $0`)
	c.Eventually("the sandbox and the volume in the quarantine", func() error {
		items, err := c.API.ListQuarantined(c.t.Context(), "host0")
		if err == nil && len(items) != 2 {
			err = fmt.Errorf("it has %+v", items)
		}
		return err
	})
	c.Must("host", "quarantine", "delete", "host0", "--all")
	c.Check(c.Hosts[0].CheckEmpty())
	move(1, 0)
	c.shell(id, "cat /root/file /data/file", "later\nlater")
}

// An operator can delete the old data of a volume that has moved, even if its generation is unreadable.
func damagedQuarantinedVolume(c *cluster) {
	c.Must("volume", "create", "data", "--size", "16Mi")
	c.Must("sandbox", "delete", c.createOnFirst(rig.Template, "--volume", "data:/data"))
	c.whileOff(`cp -a $0/cubelet/volumes $0.moved`)
	c.Hosts[0].Await("healthy")
	c.Must("host", "drain", "host0", "--move")
	c.Eventually("an empty host0", c.Hosts[0].CheckEmpty)
	c.Must("host", "uncordon", "host0")
	c.whileOff(`mv $0.moved/* $0/cubelet/volumes; rmdir $0.moved; for f in $0/cubelet/volumes/*; do echo damaged >${f%.*}` + volume.GenerationSuffix + `; done`)
	c.Hosts[0].Await("healthy")
	c.Must("host", "quarantine", "delete", "host0", "--all")
	c.Check(c.Hosts[0].CheckEmpty())
}

// recoverPaused waits until a host's quarantine has paused a sandbox, and then recovers and resumes it.
func (c *cluster) recoverPaused(on, id string) {
	c.t.Helper()
	c.Eventually("a paused sandbox in the quarantine", func() error {
		items, err := c.API.ListQuarantined(c.t.Context(), on)
		if err == nil && (len(items) == 0 || items[0].State != "paused") {
			err = fmt.Errorf("it has %+v", items)
		}
		return err
	})
	_, err := c.API.RecoverQuarantined(c.t.Context(), on, id)
	c.Check(err)
	c.Must("sandbox", "resume", id)
}

// The database returns to a time before a move and a snapshot.
func restoredDatabase(c *cluster) {
	ctx := c.t.Context()
	c.Must("volume", "create", "data", "--size", "16Mi")
	id := c.createOnFirst(rig.Template, "--volume", "data:/data")
	c.Check(c.pauseDurably(id))
	backup := c.backUp()

	c.Hosts[0].Cubelet.Kill()
	c.Must("sandbox", "resume", id)
	c.shell(id, "echo later >/data/file", "")
	c.Hosts[0].Cubelet.Start()
	c.Eventually("the removal of the former holder's data", c.Hosts[0].CheckEmpty)
	other := c.create(rig.Template)
	snapshot, err := c.API.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: other, Durable: true})
	c.Check(err)
	c.Must("sandbox", "delete", other)

	c.restore(backup)
	c.await(id, "PAUSED nowhere OUTDATED")
	c.recoverPaused("host1", id)
	c.shell(id, "cat /data/file", "later")
	c.Check(c.volumeIs("data", "IN_USE host1 OUTDATED"))

	c.recovers(nil, "adopt "+snapshot.SnapshotID)
}
