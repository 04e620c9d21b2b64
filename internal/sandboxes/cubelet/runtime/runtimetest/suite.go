package runtimetest

import (
	"bytes"
	"context"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Harness is the environment in which the suite runs a driver.
type Harness struct {
	Driver runtime.Driver
	// New prepares a sandbox's root file system, network and cgroup. They are removed with the sandbox when
	// the test ends.
	New func(tb testing.TB, o Options) runtime.Sandbox
	// Enforced returns a sandbox's counts of rejected forks and OOM kills. It may be nil if the driver
	// cannot report them.
	Enforced func(id string) (pidRefusals, oomKills int)
	// LimitCPU sets the CPU limit of a running sandbox.
	LimitCPU func(tb testing.TB, id string, milli int64)
	// Processes returns the number of a sandbox's processes and threads on the host.
	Processes func(tb testing.TB, id string) int
}

// Options configures one sandbox. Zero values select defaults.
type Options struct {
	Args          []string
	WritableBytes int64
	MemBytes      int64
	PIDs          int64
	Layer         string
	OpenFiles     uint64
	Privileges    runtime.Privileges
	Mounts        []runtime.Mount
}

// Run runs the suite.
func Run(t *testing.T, h Harness) {
	for name, test := range map[string]func(*testing.T, Harness){
		"StartExecDelete":        startExecDelete,
		"HostIsHidden":           hostIsHidden,
		"WritesAreBounded":       writesAreBounded,
		"WritesArePrivate":       writesArePrivate,
		"MemoryIsBounded":        memoryIsBounded,
		"CPUIsBounded":           cpuIsBounded,
		"ProcessesAreBounded":    processesAreBounded,
		"StatusAfterKill":        statusAfterKill,
		"ExitsWithFirstProgram":  exitsWithFirstProgram,
		"ListIsComplete":         listIsComplete,
		"CanceledStartIsRemoved": canceledStart,
		"ConcurrentStarts":       concurrentStarts,
		"UnknownSandbox":         unknownSandbox,
		"PrivilegesHold":         privilegesHold,
		"NoEscape":               noEscape,
		"EscapeIsDetectable":     escapeIsDetectable,
		"ForkBomb":               forkBomb,
		"MemoryBomb":             memoryBomb,
		"OpenFiles":              openFiles,
		"InodeFlood":             inodeFlood,
		"OutputFlood":            outputFlood,
	} {
		t.Run(name, func(t *testing.T) { test(t, h) })
	}
	d := h.Driver
	if d.Capabilities().SavesFiles {
		t.Run("Freeze", func(t *testing.T) { freeze(t, h, d) })
		t.Run("Diff", func(t *testing.T) { diff(t, h, d) })
	}
	if d.Capabilities().SavesMemory {
		t.Run("Checkpoint", func(t *testing.T) { checkpoint(t, h, d) })
	}
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // an emulated boot on a busy machine
	t.Cleanup(cancel)
	return ctx
}

func (h Harness) start(t *testing.T, o Options) (runtime.Sandbox, runtime.Process) {
	t.Helper()
	if o.Args == nil {
		o.Args = []string{ProbePath, "sleep", "3600"}
	}
	s := h.New(t, o)
	p, err := h.Driver.Start(testContext(t), s)
	if err != nil {
		t.Fatal(err)
	}
	return s, p
}

// exec runs the probe and returns its exit status and output.
func (h Harness) exec(t *testing.T, id string, args ...string) (int, string) {
	t.Helper()
	var out bytes.Buffer
	status, err := h.Driver.Exec(testContext(t), id, runtime.Command{Args: append([]string{ProbePath}, args...), Stdout: &out})
	if err != nil {
		t.Fatalf("exec %v: %v", args, err)
	}
	return status, strings.TrimSpace(out.String())
}

func startExecDelete(t *testing.T, h Harness) {
	s, p := h.start(t, Options{})
	if !p.Alive() {
		t.Fatal("the process that Start returned does not run")
	}
	st, ok, err := h.Driver.Status(testContext(t), s.ID)
	if err != nil || !ok || !st.Running || st.Process != p {
		t.Fatalf("status %+v, %v, %v; want process %+v running", st, ok, err, p)
	}
	if status, out := h.exec(t, s.ID, "echo", "hello", "world"); status != 0 || out != "hello world" {
		t.Errorf("echo: status %d, %q", status, out)
	}
	if status, _ := h.exec(t, s.ID, "exit", "7"); status != 7 {
		t.Errorf("exit status %d, want 7", status)
	}
	for range 2 { // Delete is idempotent
		if err := h.Driver.Delete(testContext(t), s.ID); err != nil {
			t.Fatal(err)
		}
	}
	if p.Alive() {
		t.Error("the sandbox runs after its delete")
	}
	if _, ok, err := h.Driver.Status(testContext(t), s.ID); ok || err != nil {
		t.Errorf("status after delete: %v, %v", ok, err)
	}
	if _, err := h.Driver.Exec(testContext(t), s.ID, runtime.Command{Args: []string{ProbePath, "echo"}}); err == nil {
		t.Error("exec in a deleted sandbox succeeds")
	}
}

func hostIsHidden(t *testing.T, h Harness) {
	s, _ := h.start(t, Options{})
	for path, want := range map[string]string{"/etc/hostname": s.Hostname, "/etc/hosts": "localhost", "/etc/passwd": "root:x:0:0"} {
		if status, out := h.exec(t, s.ID, "cat", path); status != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: status %d, %q; want %q in it", path, status, out, want)
		}
	}
	_, mounts := h.exec(t, s.ID, "cat", "/proc/mounts")
	for _, path := range []string{s.RootFS, s.Dir, "/dev/loop"} {
		if strings.Contains(mounts, path) {
			t.Errorf("/proc/mounts reveals the host's %s:\n%s", path, mounts)
		}
	}
	_, table := h.exec(t, s.ID, "cat", "/proc/self/mountinfo")
	for line := range strings.Lines(table) { // fields 4 and 6 are the root and the options
		if f := strings.Fields(line); strings.Contains(line, " - cgroup") && (f[3] != "/" && f[3] != "/"+s.ID || !strings.HasPrefix(f[5], "ro,")) {
			t.Errorf("a cgroup is writable, or not the sandbox's own: %s", line)
		}
	}
	_, procs := h.exec(t, s.ID, "list", "/proc")
	n := 0
	for _, name := range strings.Fields(procs) {
		if _, err := strconv.Atoi(name); err == nil {
			n++
		}
	}
	if n == 0 || n > 3 {
		t.Errorf("%d processes are visible, want its own", n)
	}
	for _, dir := range []string{"/proc", "/dev", "/sys", "/tmp"} {
		if status, out := h.exec(t, s.ID, "list", dir); status != 0 || out == "" && dir != "/tmp" {
			t.Errorf("%s: status %d, %q", dir, status, out)
		}
	}
}

func writesAreBounded(t *testing.T, h Harness) {
	s, p := h.start(t, Options{WritableBytes: 16 << 20})
	for _, path := range []string{"/root/big", "/tmp/big"} {
		if status, out := h.exec(t, s.ID, "fill", path, "64"); status == 0 || !strings.Contains(out, "ENOSPC") {
			t.Errorf("writing 64 MiB to %s with a limit of 16: status %d, %q", path, status, out)
		}
	}
	if !p.Alive() {
		t.Error("a full layer ended the sandbox")
	}
	if status, out := h.exec(t, s.ID, "echo", "still"); status != 0 || out != "still" {
		t.Errorf("with a full layer: status %d, %q", status, out)
	}
}

func writesArePrivate(t *testing.T, h Harness) {
	a, _ := h.start(t, Options{})
	b, _ := h.start(t, Options{})
	if status, out := h.exec(t, a.ID, "fill", "/root/mine", "1"); status != 0 {
		t.Fatalf("status %d, %q", status, out)
	}
	if _, out := h.exec(t, a.ID, "list", "/root"); out != "mine\nsub" {
		t.Errorf("the sandbox does not see its own file: %q", out)
	}
	if _, out := h.exec(t, b.ID, "list", "/root"); out != "sub" {
		t.Errorf("the neighbor sees %q", out)
	}
}

func memoryIsBounded(t *testing.T, h Harness) {
	s, p := h.start(t, Options{MemBytes: 128 << 20})
	if status, out := h.exec(t, s.ID, "allocate", "32"); status != 0 || out != "allocated 32" {
		t.Errorf("32 MiB with a limit of 128: status %d, %q", status, out)
	}
	var out bytes.Buffer
	status, err := h.Driver.Exec(testContext(t), s.ID, runtime.Command{Args: []string{ProbePath, "allocate", "512"}, Stdout: &out})
	if err == nil && status == 0 {
		t.Errorf("512 MiB with a limit of 128: %s", out.String())
	}
	// A runtime may kill the process or the whole sandbox, but Status must reflect which. A killed
	// sandbox's kernel takes a moment to exit.
	testkit.Eventually(t, "the runtime and the process table agree", func() bool {
		st, ok, err := h.Driver.Status(testContext(t), s.ID)
		return err == nil && ok && st.Running == p.Alive()
	})
}

func cpuIsBounded(t *testing.T, h Harness) {
	s, _ := h.start(t, Options{})
	rounds := func() int {
		_, out := h.exec(t, s.ID, "spin", "700")
		n, err := strconv.Atoi(out)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	// Each round reads the clock, which may be slow until a new sandbox has calibrated it.
	free := max(rounds(), rounds(), rounds())
	// The limit is far below the share of a core that a busy machine leaves.
	h.LimitCPU(t, s.ID, 30)
	slow := rounds()
	h.LimitCPU(t, s.ID, 1000) // the delete takes CPU time too
	if slow > free/2 {
		t.Errorf("with 3%% of a core %d rounds, without a limit %d", slow, free)
	}
}

// A runtime may reject the fork or kill the sandbox, but the process count on the host must stay within the
// limit.
func processesAreBounded(t *testing.T, h Harness) {
	const limit = 200
	s, p := h.start(t, Options{PIDs: limit})
	ctx, cancel := context.WithTimeout(testContext(t), 10*time.Second)
	defer cancel()
	bombed := make(chan error, 1)
	var out bytes.Buffer
	go func() {
		_, err := h.Driver.Exec(ctx, s.ID, runtime.Command{Args: []string{ProbePath, "fork", "400"}, Stdout: &out})
		bombed <- err
	}()
	for {
		if n := h.Processes(t, s.ID); n > limit {
			t.Fatalf("%d processes exceed the limit of %d", n, limit)
		}
		select {
		case err := <-bombed:
			if strings.Contains(out.String(), "forked 400") {
				t.Errorf("400 processes exceed the limit of %d (%v); the sandbox runs: %v", limit, err, p.Alive())
			}
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func statusAfterKill(t *testing.T, h Harness) {
	s, p := h.start(t, Options{})
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := p.Wait(testContext(t)); err != nil {
		t.Fatal(err)
	}
	st, ok, err := h.Driver.Status(testContext(t), s.ID)
	if err != nil || !ok || st.Running {
		t.Errorf("status of a dead sandbox: %+v, %v, %v", st, ok, err)
	}
	if err := h.Driver.Delete(testContext(t), s.ID); err != nil {
		t.Error(err)
	}
}

func exitsWithFirstProgram(t *testing.T, h Harness) {
	s, p := h.start(t, Options{Args: []string{ProbePath, "sleep", "1"}})
	if err := p.Wait(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if st, _, err := h.Driver.Status(testContext(t), s.ID); st.Running || err != nil {
		t.Errorf("status %+v, %v", st, err)
	}
}

func listIsComplete(t *testing.T, h Harness) {
	a, _ := h.start(t, Options{})
	b, _ := h.start(t, Options{})
	running := func() map[string]bool {
		list, err := h.Driver.List(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]bool{}
		for _, s := range list {
			found[s.ID] = s.Running
		}
		return found
	}
	if got := running(); !got[a.ID] || !got[b.ID] {
		t.Errorf("list %v, want %s and %s", got, a.ID, b.ID)
	}
	if err := h.Driver.Delete(testContext(t), a.ID); err != nil {
		t.Fatal(err)
	}
	if got := running(); got[a.ID] || !got[b.ID] {
		t.Errorf("list %v after the delete of %s", got, a.ID)
	}
}

// canceledStart cancels Start at several points and checks that Delete cleans up.
func canceledStart(t *testing.T, h Harness) {
	for _, after := range []time.Duration{0, 30 * time.Millisecond, 120 * time.Millisecond, 250 * time.Millisecond} {
		s := h.New(t, Options{Args: []string{ProbePath, "sleep", "3600"}})
		ctx, cancel := context.WithTimeout(t.Context(), after)
		_, err := h.Driver.Start(ctx, s)
		cancel()
		if err == nil {
			t.Logf("the sandbox started within %s", after)
		}
		if err := h.Driver.Delete(testContext(t), s.ID); err != nil {
			t.Fatal(err)
		}
		if st, ok, err := h.Driver.Status(testContext(t), s.ID); ok || err != nil {
			t.Errorf("after %s: %+v, %v", after, st, err)
		}
		testkit.Eventually(t, "no process is left", func() bool { return h.Processes(t, s.ID) == 0 })
	}
}

func concurrentStarts(t *testing.T, h Harness) {
	list := make([]runtime.Sandbox, 4)
	for i := range list {
		list[i] = h.New(t, Options{Args: []string{ProbePath, "sleep", "3600"}})
	}
	errs := make([]error, len(list))
	var group sync.WaitGroup
	for i, s := range list {
		group.Go(func() { _, errs[i] = h.Driver.Start(testContext(t), s) })
	}
	group.Wait()
	for i, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
		if status, out := h.exec(t, list[i].ID, "cat", "/etc/hostname"); status != 0 || out != list[i].Hostname {
			t.Errorf("status %d, %q, want %q", status, out, list[i].Hostname)
		}
	}
}

func unknownSandbox(t *testing.T, h Harness) {
	const id = "i000000000000000000000000"
	if err := h.Driver.Delete(testContext(t), id); err != nil {
		t.Error(err)
	}
	if _, ok, err := h.Driver.Status(testContext(t), id); ok || err != nil {
		t.Errorf("status: %v, %v", ok, err)
	}
}
