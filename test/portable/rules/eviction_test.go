package rules

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// sleeper has 20 MiB of files.
type sleeper struct{ id, sum string }

const sumOfFiles = "cat /root/file /dev/shm/file | md5sum"

func (c *cluster) newSleeper(template string, flags ...string) sleeper {
	c.t.Helper()
	id := c.create(template, flags...)
	sum, err := c.Shell(c.t.Context(), id, "head -c 20971520 /dev/urandom >/root/file; echo $$ >/dev/shm/file; "+sumOfFiles)
	if c.Check(err); slices.Contains(flags, "--idle-pause") {
		c.awaitIdle(id, "host0")
	} else {
		c.Must("sandbox", "pause", id)
	}
	return sleeper{id, sum}
}

func (c *cluster) evicted(all ...sleeper) (which []bool) {
	for _, s := range all {
		which = append(which, c.info(s.id).Evicted)
	}
	return which
}

// awaitEvicted also waits until the host has removed them.
func (c *cluster) awaitEvicted(all ...sleeper) {
	c.t.Helper()
	c.Eventually("evictions", func() error {
		_, held, err := c.Hosts[0].Contents()
		if which := c.evicted(all...); slices.Contains(which, false) || slices.ContainsFunc(all, func(s sleeper) bool { return slices.Contains(held, s.id) }) {
			err = fmt.Errorf("evicted: %v; the host has %q", which, held)
		}
		return err
	})
}

// evict lowers the host's quota until the sandboxes have left.
func (c *cluster) evict(all ...sleeper) {
	c.t.Helper()
	c.Hosts[0].LimitDisk(new(int64(1)))
	c.awaitEvicted(all...)
	c.Hosts[0].LimitDisk(nil)
}

// leaveRoomFor70MiB limits the host to a create of 70 MiB, which is enough to end all evictions in the background.
func (c *cluster) leaveRoomFor70MiB(sleepers ...sleeper) {
	c.t.Helper()
	var saved int64
	for _, s := range sleepers {
		saved += c.info(s.id).SavedBytes
	}
	h := c.awaitHost("host0", "only sleepers", func(h *client.Host) bool { return h.Sandboxes == 0 && h.Allocated.DiskBytes >= saved })
	c.Hosts[0].LimitDisk(new(h.Allocated.DiskBytes + h.WakeRoomBytes + 70*mib))
}

var createOf80MiB = []string{"sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi", "--disk", "80Mi"}

func TestEviction(t *testing.T) {
	cubemaster := service.FreeAddr(t)
	c := startCluster(t, rig.Options{Hosts: 1, Disk: "2G", Env: []string{"PADDOCK_CUBEMASTER_LISTEN=" + cubemaster}})
	c.Must("volume", "create", "data", "--size", "16Mi")
	idle := c.newSleeper(rig.Template, "--idle-pause", "100ms", "--timeout", "2h", "--volume", "data:/data")
	c.shell(idle.id, "echo kept >/data/file", "")
	c.awaitIdle(idle.id, "host0")
	second, third := c.newSleeper(rig.Template), c.newSleeper(rig.Template)

	longestAsleepLeavesFirst(c, idle, second, third)
	evictedSandboxOutlastsOutage(c, idle)
	damagedCopyIsReplacedFirst(c, idle, second, third)
	backupReportsEvictions(c, idle, second, third)
	listShowsEvictions(c, cubemaster, idle, second, third)

	// What needs its host brings it back, and leaves it paused.
	c.Must("sandbox", "logs", second.id)
	c.shell(c.create(c.Must("sandbox", "snapshot", third.id)), sumOfFiles, third.sum)
	c.await(second.id, "PAUSED host0 DURABLE")
	c.await(third.id, "PAUSED host0 DURABLE")

	// A resume does not fail because the host's last report is out of date.
	c.Hosts[0].LimitDisk(new(int64(1)))
	c.awaitEvicted(second)
	c.Check(c.Hosts[0].RequestDisk(nil))
	_, err := c.API.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: second.id})
	c.Check(err)

	_, err = c.API.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: idle.id, Timeout: 1})
	c.Check(err)
	c.Eventually("the expiry", func() error {
		if s := c.info(idle.id); s.Status != client.SandboxTerminated {
			return fmt.Errorf("it is %+v", s)
		}
		return nil
	})
	c.shell(c.create(rig.Template, "--volume", "data:/data"), "cat /data/file", "kept")
	c.clear()
	fullDiskLosesSleeperAndImage(c)
}

// cubemastercli lists sandboxes host by host.
func listShowsEvictions(c *cluster, address string, all ...sleeper) {
	resp, err := http.Get("http://" + address + "/cube/sandbox/list")
	c.Check(err)
	list, err := io.ReadAll(resp.Body)
	c.Check(errors.Join(err, resp.Body.Close()))
	for _, s := range all {
		if !c.info(s.id).Evicted || strings.Count(string(list), `"sandbox_id":"`+s.id) != 1 {
			c.t.Errorf("%s must be evicted, and once in %s", s.id, list)
		}
	}
}

func longestAsleepLeavesFirst(c *cluster, all ...sleeper) {
	before := c.info(all[0].id)
	c.leaveRoomFor70MiB(all...)
	created := c.Must(createOf80MiB...)
	after := c.info(all[0].id)
	if !after.Evicted || after.HostID != "" || after.Phase != "idle" || after.EndAt != before.EndAt || c.info(all[2].id).Evicted {
		c.t.Fatalf("evicted: %v; the first was %+v, and is %+v", c.evicted(all...), before, after)
	}
	c.Check(c.volumeIs("data", "IN_USE nowhere DURABLE"))
	if usage := c.Must("sandbox", "metrics", all[0].id, created); !strings.Contains(usage, all[0].id) || !strings.Contains(usage, created) {
		c.t.Errorf("the usage lacks a sandbox:\n%s", usage)
	}
	if entries, _, err := c.API.ListAuditPage(c.t.Context(), client.AuditQuery{Subject: all[0].id, Action: "state.evict"}); len(entries) != 1 {
		c.t.Errorf("the audit log has %+v: %v", entries, err)
	}

	// Its wake-up waits for the others to leave in turn.
	c.shell(all[0].id, sumOfFiles+"; cat /data/file", all[0].sum+"\nkept")
	c.Must("sandbox", "delete", created)
	c.Hosts[0].LimitDisk(nil)
}

func evictedSandboxOutlastsOutage(c *cluster, idle sleeper) {
	c.evict(idle)
	away := c.stateDir() + ".away"
	c.Check(errors.Join(os.Rename(c.stateDir(), away), os.WriteFile(c.stateDir(), nil, 0o600)))
	_, err := c.Shell(c.t.Context(), idle.id, "true")
	c.failsWith(err, "store_unavailable", "was evicted", "loses nothing")

	due, err := c.API.SetSandboxTimeout(c.t.Context(), client.TimeoutRequest{SandboxID: idle.id, Timeout: 1})
	c.Check(err)
	c.Eventually("a new timeout", func() error {
		if s := c.info(idle.id); s.Status != client.SandboxPaused {
			c.t.Fatalf("it has expired during the outage: %+v", s)
		} else if s.EndAt == due.EndAt {
			return errors.New("it is the same")
		}
		return nil
	})
	_, err = c.API.SetSandboxTimeout(c.t.Context(), client.TimeoutRequest{SandboxID: idle.id, Timeout: 7200})
	c.Check(errors.Join(err, os.Remove(c.stateDir()), os.Rename(away, c.stateDir())))
	c.Master.Start()
	c.Hosts[0].Await("healthy")
	c.Eventually("the wake-up", func() (err error) { _, err = c.Shell(c.t.Context(), idle.id, "true"); return err })
	c.shell(idle.id, sumOfFiles, idle.sum)
}

func damagedCopyIsReplacedFirst(c *cluster, idle, damaged, other sleeper) {
	c.soon("sandbox", "resume", damaged.id)
	sum, err := c.Shell(c.t.Context(), damaged.id, "head -c 4000000 /dev/urandom >/root/more; md5sum </root/more")
	c.Check(err)
	before := c.storedSizes()
	c.Check(c.pauseDurably(damaged.id))
	var largest string
	after := c.storedSizes()
	for path, size := range after {
		if _, old := before[path]; !old && size > after[largest] {
			largest = path
		}
	}
	data, err := os.ReadFile(largest)
	c.Check(err)
	data[len(data)/2] ^= 1
	c.Check(os.WriteFile(largest, data, 0o600))

	c.evict(idle, damaged, other)
	c.soon("sandbox", "resume", damaged.id)
	c.shell(damaged.id, sumOfFiles+"; md5sum </root/more", damaged.sum+"\n"+sum)
	c.Must("sandbox", "pause", damaged.id)
	c.evict(damaged)
}

func (c *cluster) storedSizes() map[string]int64 {
	sizes := map[string]int64{}
	c.Check(filepath.WalkDir(c.stateDir(), func(path string, _ fs.DirEntry, _ error) error {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() { // others were just collected
			sizes[path] = info.Size()
		}
		return nil
	}))
	return sizes
}

func backupReportsEvictions(c *cluster, all ...sleeper) {
	var report struct {
		IDs []string `json:"evicted_ids"`
	}
	archive := func() string { return filepath.Join(c.t.TempDir(), "archive") }
	c.Check(json.Unmarshal([]byte(c.Must("backup", "-o", "json", archive())), &report))
	if want := []string{all[0].id, all[1].id, all[2].id}; !slices.Equal(report.IDs, want) {
		c.t.Errorf("the backup reports %q, want %q", report.IDs, want)
	}
	manifest := c.manifest(all[1].id)
	c.Check(os.Rename(manifest, manifest+".away"))
	c.refusesWith(all[1].id, "backup", archive())
	c.Check(os.Rename(manifest+".away", manifest))
	c.soon("verify")

	c.Check(os.MkdirAll(filepath.Join(c.Hosts[0].DataDir, "secrets"), 0o700))
	if _, warnings, err := c.Try("backup", "--data-dir", c.Hosts[0].DataDir, archive()); err != nil || !strings.Contains(warnings, "evicted from this host") {
		c.t.Errorf("the backup of the host warns of %q: %v", warnings, err)
	}
}

// Another program fills the disk, so the host is not ready.
func fullDiskLosesSleeperAndImage(c *cluster) {
	image := service.BusyboxImage(c.t, service.Registry(c.t), "cat", "head", "md5sum", "sleep")
	c.Must("tpl", "create-from-image", "--image", image, "--alias", "cached", "--writable-layer-size", "64Mi", "--distribution", "on_demand")
	s := c.newSleeper("cached")
	c.Check(c.pauseDurably(s.id))
	c.awaitHost("host0", "two templates", func(h *client.Host) bool { return len(h.Artifacts) == 2 })

	var st unix.Statfs_t
	filler, err := os.Create(filepath.Join(c.Hosts[0].DataDir, "filler"))
	c.Check(errors.Join(err, unix.Statfs(c.Hosts[0].DataDir, &st)))
	c.Check(errors.Join(unix.Fallocate(int(filler.Fd()), 0, 0, int64(st.Bavail)*st.Bsize-64*mib), filler.Close()))
	c.awaitEvicted(s)
	c.awaitHost("host0", "one template", func(h *client.Host) bool { return len(h.Artifacts) == 1 })

	c.Check(os.Remove(filler.Name()))
	c.Hosts[0].Await("healthy")
	c.soon("sandbox", "resume", s.id)
	c.shell(s.id, sumOfFiles, s.sum)
}

// A create that lacks disk space tries evictions at once, so its refusal shows that there were none.
func TestNothingIsEvictedUnlessAllowed(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 1, Env: []string{"PADDOCK_DURABLE_STATE=off"}})
	s := c.newSleeper(rig.Template)
	c.leaveRoomFor70MiB(s)
	stays := func(why string) {
		t.Helper()
		if _, errs, err := c.Try(createOf80MiB...); err == nil || !strings.Contains(errs, "no_capacity") || c.info(s.id).Evicted {
			t.Fatalf("%s: the create returned %v, and the sandbox is %+v", why, err, c.info(s.id))
		}
	}
	stays("it is not durable, and uploads are off")
	c.Check(c.pauseDurably(s.id))

	c.Eventually("the suspension", func() error {
		c.sql(`UPDATE installation_location SET counter = 1 WHERE name = ?`, []byte(installdb.Host("host0")))
		if len(c.host("host0").Warnings) == 0 {
			return errors.New("the host has no warning")
		}
		return nil
	})
	stays("deletion is suspended")
	c.soon("recover")

	// Without a boot ID of its own, the host is the master's machine.
	c.Hosts[0].InMounts("umount", "/proc/sys/kernel/random/boot_id")
	c.restartCubelet()
	stays("the store is on the same disk")
	c.Hosts[0].InMounts("mount", "--bind", "/run/boot_id", "/proc/sys/kernel/random/boot_id")
	c.restartCubelet()

	c.soon(createOf80MiB...)
	c.awaitEvicted(s)
}

func (c *cluster) restartCubelet() {
	c.Hosts[0].Cubelet.Start()
	c.Hosts[0].Await("healthy")
}
