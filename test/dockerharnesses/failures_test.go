package dockerharnesses_test

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/testkit"
)

// waitBeforeResults stops pytest after its tests and before it prints their results, until the file /tmp/go exists.
// SWE-bench would grade a log that ends there as a wrong answer.
const waitBeforeResults = `
import pathlib, time
def pytest_terminal_summary():
    pathlib.Path("/tmp/waiting").touch()
    while not pathlib.Path("/tmp/go").exists():
        time.sleep(0.1)
`

// TestFailuresAreNoWrongAnswers breaks Paddock in the middle of the tests of a right patch. The instance must either be
// resolved, or be an error that `paddock docker` reports and that a second run of the harness resolves.
func TestFailuresAreNoWrongAnswers(t *testing.T) {
	image := testbed.PushImage(t, newRegistry(t))
	c := cluster.Start(t, cluster.Options{Hosts: 2, Env: []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=0"}}) // killRuntime cannot find a sandbox from a pool
	survives, fails, either := []testbed.Verdict{testbed.Resolved}, []testbed.Verdict{testbed.Error}, []testbed.Verdict{testbed.Resolved, testbed.Error}
	for _, tc := range []struct {
		name    string
		allowed []testbed.Verdict
		fault   func(t *testing.T, c *cluster.Cluster, s client.Sandbox)
	}{
		{"master-killed", survives, func(_ *testing.T, c *cluster.Cluster, _ client.Sandbox) { c.WaitStarted(c.Launch("master")) }},
		{"cubelet-killed", survives, func(_ *testing.T, c *cluster.Cluster, s client.Sandbox) {
			c.Launch(s.HostID)
			c.WaitReady()
		}},
		{"paused-and-resumed", either, func(_ *testing.T, c *cluster.Cluster, s client.Sandbox) {
			c.Must("sandbox", "pause", s.SandboxID)
			c.Try("sandbox", "resume", s.SandboxID) // the harness may have removed it
		}},
		{"resumed-without-memory", fails, func(t *testing.T, c *cluster.Cluster, s client.Sandbox) {
			_, err := c.Master.PauseSandbox(t.Context(), client.PauseRequest{SandboxID: s.SandboxID, Memory: new(false)})
			must(t, err)
			c.Try("sandbox", "resume", s.SandboxID) // likewise
		}},
		{"deleted", fails, func(_ *testing.T, c *cluster.Cluster, s client.Sandbox) { c.Must("sandbox", "delete", s.SandboxID) }},
		{"runtime-killed", fails, func(t *testing.T, _ *cluster.Cluster, s client.Sandbox) { killRuntime(t, s) }},
		{"host-stopped", fails, func(_ *testing.T, c *cluster.Cluster, s client.Sandbox) {
			c.Stop(s.HostID) // the hosts of tests end their sandboxes when they stop
			c.Launch(s.HostID)
			c.WaitReady()
		}},
		{"host-lost", fails, func(t *testing.T, c *cluster.Cluster, s client.Sandbox) {
			c.Process(s.HostID).Kill()
			killRuntime(t, s)
			must(t, os.RemoveAll(filepath.Join(c.Dir, s.HostID, "cubelet", "sandboxes", s.SandboxID))) // Its disk is lost too.
			testkit.EventuallySucceeds(t, "the removal of the silent host", func() error { return c.Master.RemoveHost(t.Context(), s.HostID, true) })
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, dir := c.For(t), t.TempDir()
			instance := testbed.Instance{Name: tc.name, Feature: "LastTests", Patch: "right", Conftest: waitBeforeResults}
			evaluate := func() *job {
				testbed.WriteDataset(t, dir, image, []testbed.Instance{instance})
				return start(t, dir, dockerrig.Wrap(t, c, append([]string{"--disk=512Mi"}, sweBenchFlags...), testbed.Evaluation(t, 1)...))
			}
			j := evaluate()
			var victim client.Sandbox
			j.await("the end of the tests", func() bool {
				return slices.ContainsFunc(running(t, c), func(s client.Sandbox) bool {
					victim = s
					return succeeds(t, c, s, "rm", "/tmp/waiting")
				})
			})
			tc.fault(t, c, victim)
			c.Eventually("the tests to go on, or the harness to end", func() bool { return !j.running() || succeeds(t, c, victim, "touch", "/tmp/go") })

			status := j.wait()
			verdict := testbed.ReadReport(t, dir).Verdict(instance)
			t.Logf("the instance is %s, and the exit status is %d", verdict, status)
			if !slices.Contains(tc.allowed, verdict) {
				t.Fatalf("want one of %v:\n%s", tc.allowed, logsOf(dir, instance))
			}
			if (status == 0) != (verdict == testbed.Resolved) {
				t.Fatal("the exit status must be 0 if the instance is resolved, and only then")
			}
			if verdict == testbed.Resolved {
				return
			}
			if _, last, _ := strings.Cut(j.output(), "Report written to"); !strings.Contains(last, instance.ContainerName()) {
				t.Errorf("paddock docker has not named %s", instance.ContainerName())
			}
			instance.Conftest = ""
			if status := evaluate().wait(); status != 0 || testbed.ReadReport(t, dir).Verdict(instance) != testbed.Resolved {
				t.Errorf("a second run has the exit status %d:\n%s", status, logsOf(dir, instance))
			}
		})
	}
}

// succeeds runs a command in a sandbox through Paddock's own API.
func succeeds(t *testing.T, c *cluster.Cluster, s client.Sandbox, command ...string) bool {
	exit, err := c.Master.Exec(t.Context(), client.ExecRequest{SandboxID: s.SandboxID, Command: command}, io.Discard, io.Discard)
	return err == nil && exit.Code == 0
}

// killRuntime kills the host's processes of one sandbox, as a crash of the runtime would.
func killRuntime(t *testing.T, s client.Sandbox) {
	files, _ := filepath.Glob("/proc/[0-9]*/cgroup") // the pattern is valid
	killed := 0
	for _, file := range files {
		groups, _ := os.ReadFile(file) // the process may have ended
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err == nil && strings.Contains(string(groups), "/"+s.SandboxID) && syscall.Kill(pid, syscall.SIGKILL) == nil {
			killed++
		}
	}
	if killed == 0 {
		t.Fatalf("sandbox %s has no processes", s.SandboxID)
	}
}
