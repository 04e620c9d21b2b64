package cgroup_test

// These tests run on the cgroups of this machine, and again on v2 inside a virtual
// machine: see TestInsideOneMachine of package microvm. There the shell is BusyBox.

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

func group(t *testing.T, id string, l cgroup.Limits) *cgroup.Group {
	g := parent(t).Group(id)
	check(t, g.Create(l))
	t.Cleanup(func() { check(t, g.Destroy(testContext(t))) })
	return g
}

// background starts a script in g and waits for its first line of output. Its input
// stays open until the test ends.
func background(t *testing.T, g *cgroup.Group, script string) *exec.Cmd {
	t.Helper()
	c := g.Command(testContext(t), "/bin/sh", "-c", script)
	_, err := c.StdinPipe()
	check(t, err)
	out, err := c.StdoutPipe()
	check(t, err)
	check(t, c.Start())
	t.Cleanup(func() { _, _ = c.Process.Kill(), c.Wait() }) // it may have ended
	_, err = bufio.NewReader(out).ReadString('\n')
	check(t, err)
	return c
}

func TestCPUIsThrottledAndCounted(t *testing.T) {
	g := group(t, "busy", cgroup.Limits{})
	check(t, g.SetCPUWeight(50))
	background(t, g, "echo; while :; do :; done")
	check(t, g.LimitCPU(20))
	testkit.Eventually(t, "the group is throttled, and its time counted", func() bool {
		_, periods, ok := strings.Cut(value(t, "busy", "cpu/cpu.stat", "cpu.stat"), "nr_throttled ")
		return ok && periods[0] != '0' && g.Usage().CPUMicros > 0
	})
	check(t, g.LimitCPU(1000)) // dying takes CPU time too
}

// hold16MiB blocks dd on a full pipe, with its buffer filled.
const hold16MiB = "dd if=/dev/zero bs=16M count=1 | { head -c 1; echo; exec sleep 600; }"

func TestMemoryLimitBelowUsageIsRefused(t *testing.T) {
	g := group(t, "holder", cgroup.Limits{MemBytes: 64 << 20})
	background(t, g, hold16MiB)
	if u := g.Usage(); u.MemBytes < 16<<20 || u.MemBytes > 32<<20 || u.Processes != 3 {
		t.Errorf("three processes hold 16 MiB: %+v", u)
	}
	check(t, g.LimitMemory(48<<20))
	if err := g.LimitMemory(8 << 20); err == nil || g.OOMKills() > 0 {
		t.Errorf("a limit of 8 MiB: %v, %d kills; want an error and no kills", err, g.OOMKills())
	}
}

func TestDestroyKillsProcessesThatKeepForking(t *testing.T) {
	g := group(t, "forking", cgroup.Limits{PIDs: 50})
	c := background(t, g, "for i in 1 2 3; do while :; do (:); done & done; echo; read -r _")
	check(t, g.Destroy(testContext(t)))
	if err := c.Wait(); err == nil || err.Error() != "signal: killed" {
		t.Errorf("the shell ended with %v", err)
	}
	if ids, err := parent(t).List(); err != nil || len(ids) > 0 {
		t.Errorf("groups left: %v, %v", ids, err)
	}
}

// runc moves its container into a cgroup of its own choice: below its own on v1, but
// beside it on v2.
func TestRuncStaysInsideTheGroup(t *testing.T) {
	g, dir := group(t, "outer", cgroup.Limits{PIDs: 40}), t.TempDir()
	busybox, err := os.ReadFile(service.Busybox(t))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "sh"), busybox, 0o755))
	check(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{
		"ociVersion": "1.0.2", "root": {"path": "."},
		"process": {"cwd": "/", "args": ["/sh", "-c", "read -r _ </go; (for i in $(seq 60); do sleep 600 & done); echo; read -r _"]},
		"mounts": [{"destination": "/proc", "type": "proc", "source": "proc"}, {"destination": "/dev", "type": "tmpfs", "source": "tmpfs"}],
		"linux": {"namespaces": [{"type": "pid"}, {"type": "mount"}]}
	}`), 0o600))
	state, name := t.TempDir(), fmt.Sprint("paddock-test-", os.Getpid())
	t.Cleanup(func() {
		check(t, exec.CommandContext(testContext(t), "runc", "--root", state, "delete", "--force", name).Run())
	})
	// The container forks only after runc exits, because runc crashes if it cannot create a thread.
	check(t, syscall.Mkfifo(filepath.Join(dir, "go"), 0o600))
	background(t, g, fmt.Sprintf("cd %s && runc --root %s run -d %s && echo >go", dir, state, name))
	if u := g.Usage(); u.Processes < 10 || u.Processes > 40 || g.PIDLimitHits() == 0 {
		t.Errorf("60 forks with a limit of 40: %d processes, %d limit hits", u.Processes, g.PIDLimitHits())
	}
}
