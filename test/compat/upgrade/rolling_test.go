package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// TestRollingUpgrade follows the order of docs/upgrading.md, and uses the cluster in each mix of versions.
func TestRollingUpgrade(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const version = cluster.NewestRelease
	// The processes share one directory of programs, but a real host keeps its old runsc until its own upgrade.
	oldRunsc := "PADDOCK_RUNSC=" + service.Tool("released-a443c8be", "runsc")
	c := cluster.Start(t, cluster.Options{
		Release: version, Masters: 2, Hosts: 2, Database: cluster.MariaDB, Balancer: service.HAProxy,
		Roles: []string{"master", "templatecenter", "cubelet", "proxy"}, Env: []string{"PADDOCK_ON_STOP=keep", oldRunsc},
	})
	defer func() { // so that their last stop cleans up
		for _, host := range []string{"host0", "host1"} {
			c.WaitStarted(c.Launch(host, "PADDOCK_ON_STOP=kill"))
		}
	}()
	image := service.BusyboxImage(t, c.Registry, "head", "md5sum")
	c.AddTemplate("box", image, "--writable-layer-size", "32Mi", "--memory", "128Mi", "--cpu", "100m")
	create := func(template, host string) string {
		return strings.TrimSpace(c.Must("sandbox", "create", template, "--node", host))
	}
	var kept []string // one on each host; with --node it could not move
	for _, other := range []string{"host1", "host0"} {
		c.Must("host", "cordon", other)
		c.Eventually("a create", func() bool { // the other master may still see the last cordon
			r := c.Try("sandbox", "create", "box")
			if r.Code == 0 {
				kept = append(kept, strings.TrimSpace(r.Stdout))
			}
			return r.Code == 0
		})
		c.Must("host", "uncordon", other)
	}
	steps := ""
	use := func(step string) {
		t.Log("using the cluster after", step)
		steps += step + "\n"
		for i, id := range kept {
			if out := c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo "+step+" >>/steps; cat /steps"); out != steps {
				t.Errorf("after %s, sandbox %s has %q", step, id, out)
			}
			fresh := create("box", fmt.Sprint("host", i))
			c.Must("sandbox", "pause", "--durable", "--memory=false", fresh)
			c.Must("sandbox", "resume", fresh)
			c.Must("sandbox", "delete", fresh)
		}
	}
	replace := func(name string) {
		c.Stop(name)
		c.WaitStarted(c.Launch(name))
		c.WaitReady()
		use(name)
	}
	// newMaster is the CLI's way past the balancer.
	newMaster := c.For(t)
	refusedFor := func(process string) {
		t.Helper()
		c.Eventually("doctor to name "+process, func() bool {
			report := newMaster.Try("doctor").Stdout
			return strings.Contains(report, "mixed: ") && strings.Contains(report, process)
		})
		if r := newMaster.Try("upgrade", "finalize"); !strings.Contains(r.Stderr, "older_version_running") || !strings.Contains(r.Stderr, process+" runs "+version) {
			t.Fatalf("finalizing beside %s: exit %d: %s", process, r.Code, r.Stderr)
		}
	}

	c.InstallCurrent()
	c.Setenv("PADDOCK_RUNSC=" + filepath.Join(c.Bin, "runsc"))
	if report := c.Try("doctor").Stdout; !strings.Contains(report, "runs "+version) {
		t.Errorf("doctor does not note the old masters:\n%s", report)
	}
	replace("master0")
	newMaster.Setenv("PADDOCK_ADDRESS=http://" + c.GetenvOf("master0", "PADDOCK_MASTER_LISTEN"))
	machine, err := os.Hostname()
	check(t, err)
	refusedFor("master " + machine)
	replace("master1")
	createBehindPausedSandbox(t, c)
	c.AddTemplate("old-center", image, "--writable-layer-size", "32Mi", "--memory", "129Mi", "--cpu", "100m")
	replace("templatecenter")
	c.AddTemplate("old-hosts", image, "--writable-layer-size", "32Mi", "--memory", "130Mi", "--cpu", "100m")
	replace("proxy")
	replace("host0")
	refusedFor("cubelet host1")

	// Saved state moves between the versions in both directions.
	for _, from := range []string{"host1", "host0"} {
		c.Must("host", "drain", from, "--move", "--wait")
		c.Must("host", "uncordon", from)
	}
	replace("host1")

	c.Must("upgrade", "finalize")
	own, err := c.Master.Installation(t.Context())
	check(t, err)
	roles := ""
	for _, p := range own.Processes {
		roles += p.Role + " "
	}
	if report := c.Try("doctor").Stdout; roles != "master master proxy templatecenter cubelet cubelet " || strings.Contains(report, "mixed: ") || !own.Finalized {
		t.Errorf("after finalizing: %+v\n%s", own, report)
	}
	use("finalize")
	c.Must(append([]string{"sandbox", "delete", create("old-center", "host0"), create("old-hosts", "host1")}, kept...)...)
}

// createBehindPausedSandbox asks an old host for the disk space of its paused sandbox, which the new masters must evict.
func createBehindPausedSandbox(t *testing.T, c *cluster.Cluster) {
	const host = "host1"
	awaitHost := func(what string, ok func(*client.Host) bool) (h *client.Host) {
		c.Eventually(host+" to report "+what, func() bool {
			var err error
			h, err = c.Master.GetHost(t.Context(), host)
			return err == nil && ok(h)
		})
		return h
	}
	setQuota := func(flags ...string) {
		c.Must(append([]string{"host", "quota", host}, flags...)...)
		awaitHost("its quota", func(h *client.Host) bool { return h.Quota == nil || !h.Quota.Drift })
	}
	const sumOfFile = "md5sum </root/file"
	paused := strings.TrimSpace(c.Must("sandbox", "create", "box", "--node", host))
	sum := c.Must("sandbox", "exec", paused, "--", "sh", "-c", "head -c 20000000 /dev/urandom >/root/file; "+sumOfFile)
	c.Must("sandbox", "pause", paused)
	h := awaitHost("the pause", func(h *client.Host) bool { return h.Allocated.Slots == 1 && h.Allocated.DiskBytes > 48<<20 })
	// What is left is too little for the create, and too much for an eviction in the background.
	setQuota("--disk", fmt.Sprint((h.Allocated.DiskBytes+h.WakeRoomBytes)>>20+40, "Mi"))

	r := c.Try("sandbox", "create", "box", "--node", host, "--disk", "48Mi")
	s, err := c.Master.GetSandbox(t.Context(), paused)
	check(t, err)
	if !s.Evicted || r.Code != 0 {
		t.Fatalf("the create exited with %d: %s; the paused sandbox is %+v", r.Code, r.Stderr, s)
	}
	c.Must("sandbox", "delete", strings.TrimSpace(r.Stdout))
	setQuota("--reset")
	c.Eventually("the resume", func() bool { return c.Try("sandbox", "resume", paused).Code == 0 }) // A master may still see the quota.
	if got := c.Must("sandbox", "exec", paused, "--", "sh", "-c", sumOfFile); got != sum {
		t.Errorf("the file has the sum %q, want %q", got, sum)
	}
	c.Must("sandbox", "delete", paused)
}

// The chart replaces the pods of all roles at once, so the masters may well be last.
func TestMastersMayBeUpgradedLast(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	in := newInstallation(t, cluster.Options{Release: cluster.NewestRelease})
	in.roles = cluster.SandboxRoles
	in.start()
	image := busybox(t)
	addBox(in, image)
	kept := in.run("sandbox", "create", "box")
	in.shell(kept, "echo kept >/root/file")
	in.InstallCurrent()
	for i, role := range slices.Backward(in.roles) {
		in.Stop(role)
		in.WaitStarted(in.Spawn(role, role))
		in.Eventually("the kept sandbox after "+role, func() bool {
			out, _ := in.try("sandbox", "exec", kept, "--", "cat", "/root/file")
			return out == "kept"
		})
		in.Eventually("a healthy host", func() bool { return strings.Contains(in.run("host", "list"), "healthy") })
		in.run("tpl", "create-from-image", "--image", image, "--alias", role, "--writable-layer-size", fmt.Sprint(33+i, "Mi"), "--memory", "128Mi")
		fresh := in.run("sandbox", "create", role)
		in.run("sandbox", "pause", "--durable", fresh)
		in.run("sandbox", "resume", fresh)
		in.run("sandbox", "delete", fresh)
	}
	in.run("upgrade", "finalize")
	in.checkFinalized(true)
	in.run("sandbox", "delete", kept)
}
