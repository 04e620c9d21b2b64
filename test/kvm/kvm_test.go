// Package kvm runs Paddock with KVM inside an emulated machine, whose CPU has AMD's virtualization
// extensions. It tests function, not speed, and never uses the host's /dev/kvm.
package kvm

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/machine"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func options() machine.Options {
	return machine.Options{
		MemoryMiB: 3072, Timeout: 40 * time.Minute,
		Programs: []string{"nft", "ip", "mke2fs"}, Build: []string{"cmd/paddock", "cmd/paddock-guest"},
		// QEMU 10.0 can miss an interrupt that arrives as a nested guest exits: do_vmexit changes the word
		// of pending interrupts without a lock. If that was a one-shot timer, the machine sleeps forever.
		// With a periodic timer, the next tick wakes it.
		KernelArgs: "nohz=off highres=off",
	}
}

func TestGVisorOnKVM(t *testing.T) {
	tier.Long(t)
	o := options()
	o.Programs = append(o.Programs, "runsc")
	if machine.Emulated(t, o) {
		enableKVM(t)
		testLifecycle(t, "runsc", "PADDOCK_RUNSC_PLATFORM=kvm")
	}
}

func TestMicroVMOnKVM(t *testing.T) {
	tier.Long(t)
	o := options()
	o.Programs, o.Build = append(o.Programs, "setpriv"), append(o.Build, "cmd/paddock-vminit")
	o.Prepare = func(root string) {
		must(t, os.CopyFS(filepath.Join(root, machine.BinDir, "microvm"), os.DirFS("../../bin/microvm")))
		machine.AddQEMU(t, root)
	}
	if machine.Emulated(t, o) {
		expectDoctor(t, `recommended driver +runsc`, `driver microvm +.*KVM`)
		enableKVM(t)
		expectDoctor(t, `recommended driver +microvm`, `ok +microvm accelerator +KVM`)
		testLifecycle(t, "microvm", "PADDOCK_MICROVM_ACCEL=kvm")
	}
}

func expectDoctor(t *testing.T, patterns ...string) {
	t.Helper()
	report := sh(t, "PADDOCK_DRIVERS=microvm paddock doctor || true") // its other checks are not the subject
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(report) {
			t.Errorf("doctor does not report %q:\n%s", pattern, report)
		}
	}
}

// startCounter leaves a process that answers each askCounter with the next number. The count is only in its memory.
const (
	startCounter = `busybox mkfifo /tmp/ask; n=0
		while read x; do n=$((n+1)); echo $n >/tmp/answer; done <>/tmp/ask >/dev/null 2>&1 &`
	askCounter = `: >/tmp/answer; echo >/tmp/ask; until [ -s /tmp/answer ]; do busybox sleep 1; done; busybox cat /tmp/answer`
)

func testLifecycle(t *testing.T, driver, setting string) {
	before := sh(t, listResources)
	stop := machine.Up(t, driver, setting)
	paddock(t, "tpl", "create-from-image", "--image", service.BusyboxImage(t, machine.Registry(t)), "--alias", "box", "--writable-layer-size", "64Mi")
	count := func(id, want string) {
		t.Helper()
		exits := kvmExits(t, id)
		if got := paddock(t, "sandbox", "exec", id, "--", "sh", "-c", askCounter); got != want {
			t.Fatalf("the counter of %s is at %q, want %s", id, got, want)
		}
		if now := kvmExits(t, id); now <= exits {
			t.Fatalf("%s ran a command without KVM: %d exits before and %d after", id, exits, now)
		}
	}

	id := paddock(t, "sandbox", "create", "box", "--cpu", "1", "--memory", "384Mi")
	paddock(t, "sandbox", "exec", id, "--", "sh", "-c", startCounter)
	count(id, "1")

	paddock(t, "sandbox", "pause", id)
	if kvmExits(t, id) != 0 {
		t.Error("the paused sandbox still has a virtual machine")
	}
	paddock(t, "sandbox", "resume", id)
	count(id, "2")

	clone := paddock(t, "sandbox", "clone", id)
	count(clone, "3")
	count(clone, "4")
	count(id, "3")

	paddock(t, "sandbox", "delete", id, clone)
	for line := range strings.Lines(sh(t, listResources+"; find "+machine.DataDir+"/cubelet /run")) {
		if strings.Contains(line, id) || strings.Contains(line, clone) {
			t.Errorf("left after the delete: %s", line)
		}
	}
	stop()
	machine.Eventually(t, "the machine to have only:\n"+before, func() (string, bool) {
		after := sh(t, listResources)
		return after, after == before
	})
}
