// Package dockerharnesses_test runs the published packages of harnesses that call Docker, unchanged, on Debian's Docker and
// on `paddock docker`, and compares their results. `make test-all TESTS=test/dockerharnesses` runs it.
package dockerharnesses_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

var must = testkit.Must

// newRegistry skips the test outside its shard, and otherwise starts a registry that all engines pull from.
func newRegistry(t *testing.T) string {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("real harnesses: run make test-all TESTS=test/dockerharnesses")
	}
	return service.Registry(t)
}

// The harnesses take turns at the comparison with Docker.
const (
	sweBenchTurn = iota
	miniTurn
	sweReXTurn
	openHandsTurn
	turns
)

// harness says how to run one harness. It must start more than 2*perHost containers at once.
type harness struct {
	turn uint64 // selects the seeds with which it is compared with Docker
	// prepare writes the harness's input into dir, and returns its command line.
	prepare func(t *testing.T, dir string) []string
	// results checks what the harness has left in dir, and returns the part that must be equal on all engines.
	results func(t *testing.T, dir string) any
	flags   []string // of `paddock docker`
	perHost int      // how many of its containers fit on one of the two small hosts
	// gated is set if the harness talks to its containers through published ports. Those connections end with the
	// master, so it is restarted while the jobs wait between two requests: see jobs.py.
	gated bool
}

// compare runs a harness on two small hosts whose master is killed meanwhile. If the seed selects the harness, or in a
// full pass, the results must equal those on Docker. A full pass also runs it on one undisturbed host.
func (h harness) compare(t *testing.T) {
	var want string
	run := func(t *testing.T, command func(line []string) *exec.Cmd, meanwhile func(*job)) {
		dir := t.TempDir()
		j := start(t, dir, command(h.prepare(t, dir)))
		meanwhile(j)
		must(t, os.WriteFile(filepath.Join(dir, "gate-open"), nil, 0o600))
		if status := j.wait(); status != 0 {
			t.Fatalf("the exit status is %d", status)
		}
		text, err := json.MarshalIndent(h.results(t, dir), "", " ")
		must(t, err)
		if want == "" {
			want = string(text)
		} else if got := string(text); got != want {
			t.Errorf("the results differ from Docker's:\n%s", difference(t, want, got))
		}
	}
	if tier.Full() || tier.Seed(t)%turns == h.turn {
		passed := t.Run("Docker", func(t *testing.T) { run(t, onDocker(t), func(*job) {}) })
		if !passed {
			return
		}
	}
	if tier.Full() {
		t.Run("Paddock", func(t *testing.T) {
			c := cluster.Start(t, cluster.Options{})
			run(t, h.onPaddock(t, c), func(*job) {})
			awaitNoSandboxes(t, c)
		})
	}
	t.Run("two full hosts and restarts of the master", func(t *testing.T) {
		const hostMiB = 3072
		c := cluster.Start(t, cluster.Options{Hosts: 2, Env: []string{fmt.Sprint("PADDOCK_CAPACITY_MEMORY_MIB=", hostMiB), "PADDOCK_MEM_OVERCOMMIT=1"}})
		memory := fmt.Sprintf("--memory=%dMi", 2*hostMiB/(2*h.perHost+1))
		run(t, h.onPaddock(t, c, memory), func(j *job) { h.restartMaster(t, c, j) })
		awaitNoSandboxes(t, c)
	})
}

// onDocker starts the real engine. OpenHands asks for 65,536 open files, which Docker cannot grant on a machine that has
// a lower hard limit and denies root the right to raise it. There, and only for Docker, the request is lowered.
func onDocker(t *testing.T) func([]string) *exec.Cmd {
	engine := dockerrig.Engine(t)
	if exec.CommandContext(t.Context(), "sh", "-c", "ulimit -n 65536").Run() != nil {
		engine = engine.EditArguments(`set -- "${@/#nofile=65536:65536/nofile=$(ulimit -Hn)}"`)
	}
	return func(line []string) *exec.Cmd { return engine.Command(line[0], line[1:]...) }
}

func (h harness) onPaddock(t *testing.T, c *cluster.Cluster, flags ...string) func([]string) *exec.Cmd {
	return func(line []string) *exec.Cmd {
		return dockerrig.Wrap(t, c, slices.Concat(h.flags, flags, []string{"--disk=512Mi"}), line...)
	}
}

// restartMaster kills the master and starts it again while both hosts are full and more creates wait. Unless the
// harness is gated, it repeats that each time new containers have started.
func (h harness) restartMaster(t *testing.T, c *cluster.Cluster, j *job) {
	j.await("two full hosts and a waiting create", func() bool {
		hosts := map[string]bool{}
		sandboxes := running(t, c)
		for _, s := range sandboxes {
			hosts[s.HostID] = true
		}
		waiting, err := c.Master.ListWaitingCreates(t.Context())
		must(t, err)
		arrived, _ := filepath.Glob(filepath.Join(j.dir, "arrived-*")) // the pattern is valid
		return len(hosts) == 2 && len(waiting) > 0 && len(sandboxes) == 2*h.perHost && (!h.gated || len(arrived) == len(sandboxes))
	})
	restarts, seen := 0, map[string]bool{}
	for j.running() && (restarts == 0 || !h.gated) {
		before := len(seen)
		for _, s := range running(t, c) {
			seen[s.SandboxID] = true
		}
		if len(seen) > before {
			c.WaitStarted(c.Launch("master"))
			restarts++
		}
		time.Sleep(time.Second)
	}
	t.Logf("killed the master %d times", restarts)
}

func running(t *testing.T, c *cluster.Cluster) []client.Sandbox {
	all, err := c.Master.ListSandboxes(t.Context(), client.SandboxQuery{})
	must(t, err)
	return slices.DeleteFunc(all, func(s client.Sandbox) bool { return s.Status != "RUNNING" })
}

// awaitNoSandboxes checks that a harness's cleanup has worked: its containers must not stay until they expire.
func awaitNoSandboxes(t *testing.T, c *cluster.Cluster) {
	c.Eventually("the removal of all containers", func() bool { return len(running(t, c)) == 0 })
}

func difference(t *testing.T, docker, paddock string) string {
	diff := exec.CommandContext(t.Context(), "diff", "-u", "docker", "paddock")
	diff.Dir = t.TempDir()
	must(t, os.WriteFile(diff.Dir+"/docker", []byte(docker), 0o600), os.WriteFile(diff.Dir+"/paddock", []byte(paddock), 0o600))
	out, _ := diff.CombinedOutput() // the status says that they differ
	return string(out)
}

// job is a running harness.
type job struct {
	t     *testing.T
	dir   string
	cmd   *exec.Cmd
	ended chan struct{}
}

// start runs a harness in dir. If the test fails, it shows the end of the harness's output.
func start(t *testing.T, dir string, cmd *exec.Cmd) *job {
	j := &job{t, dir, cmd, make(chan struct{})}
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	defer output.Close()
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(cmd.Env, testbed.Offline()...), output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, cmd.Start())
	go func() {
		defer close(j.ended)
		_ = cmd.Wait() // the status is in ProcessState
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the group is usually gone
		<-j.ended
		if text := j.output(); t.Failed() {
			t.Logf("%s:\n%s", strings.Join(cmd.Args, " "), text[max(0, len(text)-12000):])
		}
	})
	return j
}

func (j *job) output() string {
	text, err := os.ReadFile(filepath.Join(j.dir, "output"))
	must(j.t, err)
	return string(text)
}

func (j *job) running() bool {
	select {
	case <-j.ended:
		return false
	default:
		return true
	}
}

// patience bounds a harness's whole run, which includes the conversion of its image.
const patience = 5 * testkit.Patience

// await waits for something that must happen while the harness runs.
func (j *job) await(what string, ok func() bool) {
	j.t.Helper()
	for end := time.Now().Add(patience); !ok(); time.Sleep(100 * time.Millisecond) {
		if !j.running() || time.Now().After(end) {
			j.t.Fatalf("the harness has not reached: %s", what)
		}
	}
}

// wait returns the exit status.
func (j *job) wait() int {
	j.t.Helper()
	select {
	case <-j.ended:
	case <-time.After(patience):
		j.t.Fatal("the harness has not ended")
	}
	return j.cmd.ProcessState.ExitCode()
}

func readJSON[T any](t *testing.T, path ...string) (value T) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	must(t, json.Unmarshal(text, &value))
	return value
}
