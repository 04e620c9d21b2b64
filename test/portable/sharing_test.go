package portable

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

func diskUsage(c *rig.Cluster, dir string) (bytes int64) {
	out, err := exec.Command("du", "-sB1", dir).Output()
	c.Check(err)
	_, err = fmt.Sscan(string(out), &bytes)
	c.Check(err)
	return bytes
}

// A tenant's snapshots share their bytes in its quota, in the store and, after a drain, on another host.
func TestSnapshotsStaySharedWhenTheyMove(t *testing.T) {
	const bulk, count = 20 << 20, 6
	c := rig.New(t, rig.Options{Hosts: 3, Env: []string{"PADDOCK_DURABLE_STATE=off"}})
	c.Must("tpl", "share", rig.Template)
	c.Must("tenant", "create", "acme", "--max-storage", "70Mi")
	id := c.Must("sandbox", "create", rig.Template, "--as-tenant", "acme", "--cpu", "1", "--memory", "128Mi")
	shell := func(id, script string) string {
		out, err := c.Shell(t.Context(), id, script)
		c.Check(err)
		return out
	}
	sum := shell(id, fmt.Sprint("head -c ", bulk, " /dev/urandom >/root/bulk; md5sum /root/bulk"))
	var snapshots []string
	for n := range count {
		shell(id, fmt.Sprint("echo ", n, " >/root/step"))
		snapshots = append(snapshots, c.Must("sandbox", "snapshot", id, fmt.Sprint("--durable=", n%2 == 0), fmt.Sprint("--memory=", n != 2)))
	}
	s, err := c.API.GetSandbox(t.Context(), id)
	c.Check(err)
	from := c.Host(s.HostID)
	before := diskUsage(c, filepath.Join(from.DataDir, "cubelet", "snapshots"))
	c.Must("host", "drain", from.ID, "--move", "--wait", "--timeout", "4m")
	var after int64
	for _, h := range c.Hosts {
		if h != from {
			after += diskUsage(c, filepath.Join(h.DataDir, "cubelet", "snapshots"))
		}
	}
	if after > before*13/10 {
		t.Errorf("the snapshots took %d KiB, and take %d", before>>10, after>>10)
	}

	// The bytes stay counted, once, when the copies that came first are deleted.
	counted := func(least, most int64) {
		t.Helper()
		c.Eventually("the tenant's storage", func() error {
			usage, err := c.API.GetTenantUsage(t.Context(), client.TenantUsageQuery{Tenant: "acme"})
			c.Check(err)
			if got := usage.Data[0].Current.StorageBytes; got < least || got > most {
				return fmt.Errorf("%d KiB count, want %d to %d", got>>10, least>>10, most>>10)
			}
			return nil
		})
	}
	counted(bulk, 3*bulk)
	c.Must("sandbox", "delete", id)
	for _, n := range []int{0, 4, 2, 5} {
		c.Must("snapshot", "delete", snapshots[n])
	}
	counted(bulk, 2*bulk)
	contains(t, shell(c.Must("sandbox", "create", snapshots[3], "--as-tenant", "acme"), "md5sum /root/bulk; cat /root/step"), sum+"\n3")
	c.Must("snapshot", "delete", snapshots[1], snapshots[3])
	counted(0, 0)
}

// The only host is replaced with one whose gVisor has another version.
func TestDurableMemorySurvivesANewRuntime(t *testing.T) {
	tier.Long(t)
	c := rig.New(t, rig.Options{Hosts: 2, Shared: true, Env: []string{"PADDOCK_DURABLE_STATE=off"}})
	old, fresh := c.Hosts[0], c.Hosts[1]
	c.Must("host", "cordon", fresh.ID)
	var ids []string
	for range 2 {
		id := c.Must("sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi")
		c.Must("sandbox", "exec", id, "--", "sh", "-c", "httpd -p 8080; echo kept >/dev/shm/note")
		c.Must("sandbox", "pause", "--durable", id)
		ids = append(ids, id)
	}
	var programs []string
	c.Eventually("the master's copy of runsc", func() error {
		if records, _ := filepath.Glob(filepath.Join(c.StoreDir, "saved-state", "runtimes", "*.record")); len(records) == 0 { // the patterns are valid
			return os.ErrNotExist
		}
		programs, _ = filepath.Glob(filepath.Join(c.StoreDir, "saved-state", "runtimes", "*.program"))
		return nil
	})

	next := nextRuntime(t, c)
	old.Wipe()
	fresh.Wipe()
	c.Master.Start(rig.Impatient, next)
	for _, h := range c.Hosts {
		c.Eventually("the removal of "+h.ID, func() error { _, _, err := c.Try("host", "remove", "--force", h.ID); return err })
	}
	c.Master.Start(next)
	fresh.Boot(next)
	fresh.Await("healthy")
	c.Must("verify")

	// A program that was altered in the store never runs.
	intact, err := os.ReadFile(programs[0])
	c.Check(err)
	altered := append([]byte("#!"), intact[2:]...)
	c.Check(os.WriteFile(programs[0], altered, 0o600))
	_, refusal, _ := c.Try("sandbox", "resume", ids[0])
	contains(t, refusal, "memory_incompatible", "damaged runtime")
	c.Check(os.Remove(programs[0]))
	report, _, _ := c.Try("verify")
	contains(t, report, "AT_RISK", ids[0], ids[1], "lacks runtime paddock-")
	c.Check(os.WriteFile(programs[0], intact, 0o600))

	for _, id := range ids {
		c.Must("sandbox", "resume", id)
		contains(t, c.Must("sandbox", "exec", id, "--", "sh", "-ec", "pidof httpd; cat /dev/shm/note"), "kept")
	}
	c.Must("sandbox", "pause", "--durable", ids[0])
	c.Must("verify")
}
