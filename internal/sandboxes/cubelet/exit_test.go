package cubelet_test

import (
	"encoding/json"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// kernelPID returns the PID of a sandbox's kernel, from the journal.
func (f *fixture) kernelPID(id string) int {
	f.t.Helper()
	b, err := os.ReadFile(f.path("sandboxes", id, "journal.json"))
	check(f.t, err)
	var e struct {
		Kernel struct {
			PID int `json:"pid"`
		} `json:"kernel"`
	}
	check(f.t, json.Unmarshal(b, &e))
	if e.Kernel.PID <= 1 {
		f.t.Fatalf("no kernel in %s", b)
	}
	return e.Kernel.PID
}

// awaitExit waits until the host reports that a sandbox has exited, and checks the reason.
func (f *fixture) awaitExit(id, reason string) {
	f.t.Helper()
	var last *hostpb.Sandbox
	testkit.Eventually(f.t, "the exit is detected", func() bool {
		s, err := f.get(id)
		check(f.t, err)
		last = s
		return s.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED
	})
	if !strings.HasPrefix(last.GetReason(), reason) {
		f.t.Errorf("reason %q, want %s", last.GetReason(), reason)
	}
}

func TestSandboxExitIsDetected(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	s := f.create(throwaway())
	check(t, syscall.Kill(f.kernelPID(s.GetSandboxId()), syscall.SIGKILL))
	f.awaitExit(s.GetSandboxId(), "exited")
	f.mustHaveReleased(s.GetSandboxId())
	if _, err := f.run(&hostpb.ExecStart{SandboxId: s.GetSandboxId(), Command: []string{"probe"}}, nil); err == nil || !strings.Contains(err.Error(), "exited") {
		t.Errorf("exec in a dead sandbox: %v", err)
	}
	f.delete(s.GetSandboxId())
	f.mustBeEmpty()
}

// A dead sandbox's address is reused. Deleting the dead sandbox must not disconnect the new owner.
func TestDeleteLeavesReusedAddressIntact(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.NetworkPool = 0 // lets the test control the next address
	f.open().withImage()
	before, dead := f.create(request()), f.create(throwaway())
	f.delete(before.GetSandboxId())
	check(t, syscall.Kill(f.kernelPID(dead.GetSandboxId()), syscall.SIGKILL))
	f.awaitExit(dead.GetSandboxId(), "exited")
	f.mustHaveReleased(dead.GetSandboxId())
	for given := ""; given != before.GetIp(); { // cycle until the dead sandbox's address is next
		n, err := f.cube.Networks().Reserve("round")
		check(t, err)
		f.cube.Networks().Release(n)
		given = n.IP
	}
	s := f.create(request())
	if s.GetIp() != dead.GetIp() {
		t.Fatalf("got address %s, want %s", s.GetIp(), dead.GetIp())
	}
	f.delete(dead.GetSandboxId())
	if _, err := f.run(&hostpb.ExecStart{SandboxId: s.GetSandboxId(), Command: []string{"probe"}}, nil); err != nil {
		t.Errorf("exec: %v", err)
	}
	f.delete(s.GetSandboxId())
	f.mustBeEmpty()
}

// mustHaveReleased checks that only the record of a dead sandbox remains.
func (f *fixture) mustHaveReleased(id string) {
	f.t.Helper()
	testkit.Eventually(f.t, "only the record is left", func() bool {
		list, _, err := leftovers.Find(f.cfg.DataDir)
		check(f.t, err)
		return len(list) == 1 && strings.HasSuffix(list[0], "/sandboxes/"+id)
	})
}

// Writing to the output of PID 1 cannot fill the host's disk.
func TestLogIsBounded(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	s := f.create(request())
	if got := f.exec(s.GetSandboxId(), "probe", "flood", "/proc/1/fd/2", "8"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	testkit.Eventually(t, "the log is short", func() bool {
		var st unix.Stat_t // count blocks, because trimming punches a hole
		check(t, unix.Stat(f.path("sandboxes", s.GetSandboxId(), "log"), &st))
		return st.Blocks*512 <= 1<<20
	})
}
