package cubelet_test

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// newVMFixture returns a fixture, not yet open, whose only driver is microvm.
func newVMFixture(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	l := &f.cfg.Cubelet
	l.Drivers, l.DefaultDriver, l.MicroVM = []string{host.DriverMicroVM}, host.DriverMicroVM, runtimetest.MicroVM(t)
	return f
}

// sharingBoot runs subtests on one host, so that its template boots once. Each must delete its sandboxes.
func (f *fixture) sharingBoot(tests map[string]func(*testing.T, *fixture)) {
	for name, test := range tests {
		sub := *f
		f.t.Run(name, func(t *testing.T) {
			sub.t = t
			test(t, &sub)
		})
	}
	if !f.t.Failed() {
		f.mustBeEmpty()
	}
}

// The distribution's QEMU keeps adoption, files, exec, the network policy, OOM and ports.
func TestMicroVMOnSystemQEMU(t *testing.T) {
	tier.Slice(t)
	if !networktest.Isolated(t) {
		return
	}
	newExternalNetwork(t)
	f := newVMFixture(t)
	l := &f.cfg.Cubelet
	l.MicroVM.QEMU, l.OnStop = "qemu-system-x86_64", "keep"
	f.open().withImage()

	r := requestOn(host.DriverMicroVM)
	r.Egress = &hostpb.Egress{Allow: []string{externalIP + "/32"}}
	r.ExposedPorts, r.Command = []int32{8080}, []string{"/bin/probe", "serve", ":8080"}
	id := r.GetSandboxId()
	_, err := f.host.CreateSandbox(t.Context(), r)
	f.stop()
	l.OnStop = "kill"
	f.open()
	check(t, err)

	f.mustRunOn(id, host.DriverMicroVM)
	if got := f.exec(id, "probe", "cat", "/sys/class/dmi/id/sys_vendor"); got.out != "QEMU\n" {
		t.Errorf("the machine's vendor: %+v", got)
	}
	qemu, err := microvm.Inspect(f.ctx(), l.MicroVM)
	if check(t, err); !qemu.Complete { // as on Debian 12
		for feature, err := range map[string]error{
			"pauses": f.pause(id, 2, false), "commits": f.exportError(id), "volumes": f.createError(volumeRequest(host.DriverMicroVM, vmVolume, true)),
		} {
			if fault.Of(err) != fault.Unsupported || !strings.Contains(err.Error(), "QEMU 10 or newer for "+feature) || f.state(id) != isRunning {
				t.Errorf("%s with QEMU %s: %v", feature, qemu.Version, err)
			}
		}
	}
	data := bytes.Repeat([]byte("0123456789abcdef"), 64<<10)
	check(t, f.write(id, "/root/data", data))
	if got, err := f.read(id, "/root/data"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d of %d bytes came back, %v", len(got), len(data), err)
	}
	for address, want := range map[string]string{externalIP: "connected\n", externalIP2: "refused\n"} {
		if got := f.exec(id, "probe", "dial", address+externalPort); got.out != want {
			t.Errorf("%s: %+v, want %s", address, got, want)
		}
	}
	if got := f.exec(id, "probe", "allocate", "512"); got.signal != "killed" || !strings.HasPrefix(got.reason, "oom") {
		t.Errorf("512 MiB of 256: %+v", got)
	}
	var c forwardedConn
	testkit.Eventually(t, "its program listens", func() bool {
		c, err = f.forward(f.ctx(), id, 8080, 0)
		return err == nil
	})
	if got, err := c.readAll(); err != nil || got != "hello\n" {
		t.Errorf("port 8080: %q, %v", got, err)
	}
	f.delete(id)
	f.mustBeEmpty()
}

func TestMicroVMWarmPool(t *testing.T) {
	tier.Long(t)
	f := newVMFixture(t).withWarmPool(1).open().withImage()
	f.delete(f.create(request()).GetSandboxId())
	f.awaitWarm(1)
	f.cube.HoldRefill()
	larger, slower := request(), request()
	larger.Resources.MemBytes, slower.Resources.MilliCpu, slower.Hostname = 320<<20, 900, "claimed"
	for _, r := range []*hostpb.CreateSandboxRequest{larger, slower} {
		s := f.create(r)
		if limit := f.exec(s.GetSandboxId(), "probe", "cat", "/sys/fs/cgroup/memory.max").out; wasWarm(s) != (r == slower) || limit != fmt.Sprintln(r.GetResources().GetMemBytes()) {
			t.Errorf("%v: warm is %v, and the limit %q", r.GetResources(), wasWarm(s), limit)
		}
	}
	id := slower.GetSandboxId()
	if got := f.exec(id, "probe", "cat", "/proc/sys/kernel/hostname").out; got != "claimed\n" {
		t.Errorf("the hostname is %q", got)
	}
	check(t, f.write(id, "/root/note", []byte("kept")))
	check(t, errors.Join(f.pause(id, 2, true), f.resume(id, 3)))
	f.mustHaveNote(id, "kept")
	f.delete(id)
	f.delete(larger.GetSandboxId())
	f.drainWarmPool()
	testkit.Eventually(t, "the booted templates go with their artifact", func() bool { return len(f.glob("prepared", "booted-*")) == 0 })
}

func (f *fixture) glob(parts ...string) []string {
	list, err := filepath.Glob(f.path(parts...))
	check(f.t, err)
	return list
}

func TestMicroVMKeepsPrivilegesAcrossPause(t *testing.T) {
	tier.Long(t)
	newVMFixture(t).mustKeepPrivilegesAcrossPause()
}
