package cubelet_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

func (f *fixture) mustHaveFile(id, path, want string) {
	f.t.Helper()
	if got, err := f.read(id, path); err != nil || string(got) != want {
		f.t.Errorf("%s of %s: %q, %v; want %q", path, id, got, err, want)
	}
}

// Not parallel: it changes PATH.
func TestMachineShutdownPausesSandboxes(t *testing.T) {
	f := newFixture(t)
	bin := t.TempDir()
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	systemIs := func(state string) {
		check(t, os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\necho "+state+"\nexit 1\n"), 0o700))
	}
	f.cfg.Cubelet.OnStop = "keep"
	f.open().withImage()
	container := counterRequest()
	container.Driver = "oci"
	ids := []string{f.create(counterRequest()).GetSandboxId(), f.create(container).GetSandboxId()}
	for _, id := range ids {
		check(t, f.write(id, "/root/file", []byte(id)))
	}
	systemIs("degraded")
	f.stop()
	if got := f.cube.Stopped(); got.Running != 2 {
		t.Errorf("a restart of the service: %+v", got)
	}

	f.open()
	systemIs("stopping")
	f.stop()
	if got := f.cube.Stopped(); got.Paused != 2 {
		t.Errorf("a shutdown of the machine: %+v", got)
	}

	f.cfg.Cubelet.OnStop = "kill"
	f.open()
	for i, id := range ids {
		// The master ignores a report of a generation that it has not issued.
		if s, err := f.get(id); err != nil || s.GetState() != isPaused || s.GetGeneration() != 1 || s.GetWithMemory() != (i == 0) {
			t.Fatalf("%v, %v", s, err)
		}
		check(t, f.pause(id, 2, true)) // as the master's reconciler does
		check(t, f.resume(id, 3))
		f.mustHaveFile(id, "/root/file", id)
	}
}

// losePower stops the cubelet, which leaves its sandboxes running, and kills one of them.
func (f *fixture) losePower(id string) {
	f.t.Helper()
	kernel, _ := runtime.Find(f.kernelPID(id))
	f.stop()
	check(f.t, errors.Join(kernel.Kill(), kernel.Wait(f.ctx())))
}

// As if its runtime were that of an earlier release.
func TestAutosaveOfASandboxWithoutAJournalSurvivesAPowerLoss(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.OnStop, f.cfg.Cubelet.AutosaveInterval = "keep", 200*time.Millisecond
	id := f.open().withImage().create(counterRequest()).GetSandboxId()
	check(t, f.write(id, "/root/file", []byte("saved")))
	written := time.Now()
	f.cube.Unprotect(id)
	testkit.Eventually(t, "an autosave", func() bool { return savedstate.LayerTime(savedstate.Autosave(f.path("sandboxes", id))).After(written) })
	for generation := range int64(2) {
		f.losePower(id)
		if state := f.open().state(id); state != isPaused {
			t.Fatalf("the sandbox is %s", state)
		}
		check(t, f.resume(id, 2+generation))
		f.mustHaveFile(id, "/root/file", "saved")
	}
	f.delete(id)
}

// The journal no longer names the saved state at that point. Reporting the sandbox as exited would
// make the master delete it.
func TestPowerLossAtTheEndOfAResumeKeepsTheFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.open().withImage().create(request()).GetSandboxId()
	check(t, errors.Join(f.write(id, "/root/file", []byte("saved")), f.pause(id, 2, true)))
	f.stop()
	_, died := f.openChild("cubelet.create.confirm=crash")
	if f.resume(id, 3) == nil {
		t.Fatal("the cubelet did not crash")
	}
	<-died
	entries, _, err := journal.Journal{Dir: f.path("sandboxes")}.List()
	check(t, err)
	check(t, errors.Join(entries[0].Kernel.Kill(), entries[0].Kernel.Wait(f.ctx())))
	if state := f.open().state(id); state != isPaused {
		t.Fatalf("the sandbox is %s", state)
	}
	check(t, f.resume(id, 4))
	f.mustHaveFile(id, "/root/file", "saved")
	f.delete(id)
}

func TestRebootIsReportedAsExitReason(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.OnStop = "keep"
	id := f.open().withImage().create(throwaway()).GetSandboxId()
	f.losePower(id)
	path := f.path("sandboxes", id, "journal.json")
	entry, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, regexp.MustCompile(`("born":"\d+@)`).ReplaceAll(entry, []byte("${1}earlier-")), 0o600))
	if s, err := f.open().get(id); err != nil || s.GetState() != isExited || !strings.Contains(s.GetReason(), "the host restarted") {
		t.Errorf("%v, %v", s, err)
	}
	f.delete(id)
}

// Two containers have different storage at the same path.
func TestInstallationsWithSamePathAreIsolated(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.OnStop = "keep"
	id := f.open().withImage().create(request()).GetSandboxId()
	first := cubelet.Tag(f.cfg.DataDir)
	f.stop()

	f.cfg.Cubelet.OnStop = "kill"
	func() {
		check(t, syscall.Mount("tmpfs", f.cfg.DataDir, "tmpfs", 0, "size=1g"))
		defer func() { check(t, syscall.Unmount(f.cfg.DataDir, syscall.MNT_DETACH)) }()
		f.open().stop()
		if cubelet.Tag(f.cfg.DataDir) == first {
			t.Errorf("both have the tag %s", first)
		}
	}()
	if got := f.open().exec(id, "probe", "echo", "on"); got.out != "on\n" {
		t.Errorf("%+v", got)
	}
}

func TestChangingTheCgroupParentKeepsSandboxes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	path := "/paddock-test-parent-" + cubelet.Tag(f.cfg.DataDir)
	parent, err := cgroup.Open(path)
	check(t, err)
	defer func() {
		f.stop()
		check(t, parent.Remove()) // fails unless the cubelet has removed its groups
	}()
	f.cfg.Cubelet.OnStop = "keep"
	old := f.open().withImage().create(request()).GetSandboxId()
	f.stop()

	f.cfg.Cubelet.OnStop, f.cfg.Cubelet.CgroupParent = "kill", path
	fresh := f.open().create(request()).GetSandboxId()
	for id, below := range map[string]bool{old: false, fresh: true} {
		b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", f.kernelPID(id)))
		check(t, err)
		if strings.Contains(string(b), ":"+path+"/") != below || f.cube.Group(id).MemoryLimit() < 256<<20 {
			t.Errorf("sandbox %s has a limit of %d bytes in\n%s", id, f.cube.Group(id).MemoryLimit(), b)
		}
	}
}

// The test runs itself in a mount namespace with an empty /dev.
func TestKVMPlatformNeedsKVM(t *testing.T) {
	t.Parallel()
	tier.Integration(t)
	const variable = "PADDOCK_TEST_EMPTY_DEV"
	if os.Getenv(variable) == "" {
		self, err := os.Executable()
		check(t, err)
		c := exec.CommandContext(t.Context(), self, "-test.run=^"+t.Name()+"$")
		c.Env, c.SysProcAttr = append(os.Environ(), variable+"=1"), &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		if out, err := c.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	check(t, syscall.Mount("tmpfs", "/dev", "tmpfs", 0, "size=64k"))
	cfg := settings(t.TempDir(), "10.229.0.0/24")
	cfg.Cubelet.RunscPlatform = "kvm"
	if _, err := cubelet.Open(t.Context(), deps(cfg)); !errors.Is(err, fault.BadConfig) || !strings.Contains(err.Error(), "cubelet.runsc_platform") {
		t.Errorf("got %v", err)
	}
}
