package rules

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

// names runs a command that must fail, and checks that its output names one sandbox and not another.
func (c *cluster) names(named, other sleeper, args ...string) {
	c.t.Helper()
	out, errs, err := c.Try(args...)
	if text := out + errs; err == nil || !strings.Contains(text, named.id) || strings.Contains(text, other.id) {
		c.t.Errorf("%q must fail, and name %s but not %s; it returned %v:\n%s", args, named.id, other.id, err, text)
	}
}

func TestLastHomeIsNotLostInSilence(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2})
	c.Must("host", "cordon", "host1")
	tied, free := c.newSleeper(rig.Template, "--node", "host0"), c.newSleeper(rig.Template)
	c.Must("host", "uncordon", "host1")
	c.evict(tied, free)
	c.soon("verify")

	c.names(tied, free, "host", "drain", "host0", "--move", "--wait")
	c.names(tied, free, "host", "drain", "host0", "--wait")
	c.Must("verify") // A cordoned host is still a home.

	// Two hosts that are both being drained cannot take each other's sandboxes.
	if _, errs, err := c.Try("host", "drain", "host1", "--move", "--wait"); err == nil || !strings.Contains(errs, free.id) {
		t.Errorf("the drain of the second host returned %v:\n%s", err, errs)
	}
	c.Must("host", "uncordon", "host1")

	c.Hosts[0].Cubelet.Kill()
	if c.names(tied, free, "host", "remove", "host0"); t.Failed() {
		return
	}
	c.Master.Start(rig.Impatient)
	c.Hosts[0].Await("unknown")
	kept, lost, err := c.API.RemoveHostWithReport(t.Context(), "host0", true)
	if err != nil || len(lost) != 0 || len(kept) != 1 || kept[0].ID != tied.id || !strings.Contains(kept[0].Reason, "no other host") {
		t.Fatalf("the forced removal kept %+v and lost %+v: %v", kept, lost, err)
	}
	c.Master.Start()
	c.Hosts[1].Await("healthy")
	c.names(tied, free, "verify")

	// A host with the same ID is a home again.
	c.restartCubelet()
	c.soon("verify")
	c.soon("sandbox", "resume", tied.id)
	c.shell(tied.id, sumOfFiles, tied.sum)
}

// outlivesTimeout gives an idle sandbox a short timeout, and waits until that has started again.
func (c *cluster) outlivesTimeout(s sleeper, why string) {
	c.t.Helper()
	due, err := c.API.SetSandboxTimeout(c.t.Context(), client.TimeoutRequest{SandboxID: s.id, Timeout: 1})
	c.Check(err)
	seen := map[string]bool{due.EndAt: true}
	c.Eventually("two new timeouts", func() error {
		now := c.info(s.id)
		if now.Status != client.SandboxPaused {
			c.t.Fatalf("it has expired although %s: %+v", why, now)
		}
		seen[now.EndAt] = true
		if len(seen) < 3 {
			return errors.New("it has not started again")
		}
		return nil
	})
}

func TestEvictedSandboxExpiresOnlyWhileItCanWake(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2})
	s := c.newSleeper(rig.Template, "--node", "host0", "--idle-pause", "100ms", "--timeout", "2h")
	c.evict(s)

	c.Must("host", "cordon", "host0")
	c.outlivesTimeout(s, "its only host is cordoned")

	c.Hosts[0].Cubelet.Kill()
	c.Master.Start(rig.Impatient)
	c.Hosts[0].Await("unknown")
	c.Must("host", "uncordon", "host0")
	c.outlivesTimeout(s, "its only host is down")

	c.Master.Start()
	c.restartCubelet()
	c.Eventually("the expiry", func() error {
		if now := c.info(s.id); now.Status != client.SandboxTerminated {
			return fmt.Errorf("it is %+v", now)
		}
		return nil
	})
}

// A pause may exceed the host's quota, but an install may not.
func TestSandboxStaysIfItsStateCouldNotBeInstalled(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 1})
	large := c.create(rig.Template, "--disk", "32Mi")
	sum, err := c.Shell(t.Context(), large, "head -c 20971520 /dev/urandom >/root/file; head -c 41943040 /dev/urandom >/dev/shm/file; "+sumOfFiles)
	c.Check(errors.Join(err, c.pauseDurably(large)))
	small := c.newSleeper(rig.Template, "--disk", "32Mi")

	c.Hosts[0].LimitDisk(new(int64(48 * mib)))
	c.awaitEvicted(small) // The large one has slept longer, so its turn came first.
	if s := c.info(large); s.Evicted {
		t.Fatalf("it was evicted with %d MiB of saved state", s.SavedBytes/mib)
	}
	c.soon("sandbox", "resume", large)
	c.shell(large, sumOfFiles, sum)
}

func TestEvictedSandboxReturnsToItsSnapshots(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2})
	id := c.createOnFirst(rig.Template)
	c.Must("sandbox", "snapshot", id)
	c.create(rig.Template, "--node", "host0") // The scores now favor the other host.
	for _, use := range []string{"resume", "logs"} {
		c.Must("sandbox", "pause", id)
		c.evict(sleeper{id: id})
		c.awaitHost("host0", "its whole disk", func(h *client.Host) bool { return h.Allocatable.DiskBytes > 512*mib })
		c.Must("sandbox", use, id)
		if s := c.info(id); s.HostID != "host0" {
			t.Fatalf("after `%s` it is on host %q, and its snapshot on host0", use, s.HostID)
		}
	}
}

func TestTheHostOfItsSnapshotsIsNotWorthAnEviction(t *testing.T) {
	c := startCluster(t, rig.Options{Hosts: 2})
	c.Must("host", "cordon", "host1")
	id := c.create(rig.Template, "--disk", "120Mi")
	c.Must("sandbox", "snapshot", id)
	c.Must("sandbox", "pause", id)
	c.evict(sleeper{id: id})
	c.awaitHost("host0", "its whole disk", func(h *client.Host) bool { return h.Allocatable.DiskBytes > 512*mib })
	other := c.newSleeperOf(50 * mib)
	c.leaveRoomFor70MiB(other)
	c.Must("host", "uncordon", "host1")
	c.Must("sandbox", "resume", id)
	if s := c.info(id); s.HostID != "host1" || c.countEvicted([]sleeper{other}) != 0 {
		t.Errorf("it has resumed on %q, and the other sandbox is %+v", s.HostID, c.info(other.id))
	}
}
