package microvm_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount/mounttest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func newCache(t *testing.T) *prepared.Cache {
	cache, err := prepared.Open(t.TempDir())
	check(t, err)
	return cache
}

func newHarness(t *testing.T, cfg config.MicroVM) runtimetest.Harness {
	return runtimetest.NewHarness(t, "10.228.77.0/24", func(dir string) (runtime.Driver, error) {
		return microvm.Open(cfg, dir, t.TempDir(), newCache(t), slog.New(slog.DiscardHandler))
	})
}

func TestConformance(t *testing.T) {
	tier.Long(t)
	runtimetest.Run(t, newHarness(t, runtimetest.MicroVM(t)))
}

func TestStartErrors(t *testing.T) {
	cfg := runtimetest.MicroVM(t)
	cfg.KernelDir = t.TempDir()
	check(t, os.Mkdir(filepath.Join(cfg.KernelDir, "modules"), 0o755))
	check(t, os.WriteFile(filepath.Join(cfg.KernelDir, "vmlinuz"), nil, 0o644))
	w := newHarness(t, cfg)
	_, err := w.Driver.Start(testContext(t), w.New(t, runtimetest.Options{Mounts: []runtime.Mount{{Source: "/srv", Target: "/srv"}}}))
	if !errors.Is(err, fault.Unsupported) || !strings.Contains(err.Error(), "host directories") {
		t.Errorf("a host mount: %v", err)
	}
	if list, err := w.Driver.List(testContext(t)); err != nil || len(list) > 0 {
		t.Errorf("rejected starts left %v, %v", list, err)
	}
	_, err = w.Driver.Start(testContext(t), w.New(t, runtimetest.Options{}))
	if err == nil || !strings.Contains(err.Error(), "could not load kernel") {
		t.Errorf("an empty kernel: %v, want QEMU's message", err)
	}
}

// toolImage has BusyBox, runc and the tests of package cgroup.
func toolImage(t *testing.T) string {
	dir := t.TempDir()
	tests := filepath.Join(dir, "cgroup.test")
	build := exec.CommandContext(testContext(t), "go", "test", "-c", "-vet=off", "-trimpath", "-o", tests, "../cgroup")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	check(t, build.Run())
	runc, err := exec.LookPath("runc")
	check(t, err)
	files := map[string]string{"/bin/cgroup.test": tests, "/bin/runc": runc, "/bin/sh": service.Busybox(t), "/bin/busybox": service.Busybox(t)}
	libraries, _ := exec.CommandContext(testContext(t), "ldd", runc).Output() // fails for a static runc
	for _, path := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		files[path] = path
	}
	return runtimetest.Image(t, dir, files)
}

const mountOverlay = "mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay m"

func shellIn(t *testing.T, w runtimetest.Harness, id, script string) string {
	t.Helper()
	var out, errs bytes.Buffer // separate, because the streams interleave unpredictably
	status, err := w.Driver.Exec(testContext(t), id, runtime.Command{Args: []string{"/bin/sh", "-ec", script}, Stdout: &out, Stderr: &errs})
	if err != nil || status != 0 {
		t.Fatalf("%s: status %d, %v\n%s%s", script, status, err, &out, &errs)
	}
	return out.String()
}

// TestInsideOneMachine shares one boot among the tests that need a privileged sandbox.
func TestInsideOneMachine(t *testing.T) {
	tier.Slice(t)
	w := newHarness(t, runtimetest.MicroVM(t))
	s := w.New(t, runtimetest.Options{
		Args: []string{runtimetest.ProbePath, "sleep", "3600"}, MemBytes: 384 << 20,
		Privileges: runtime.Privileges{Capabilities: append(sandbox.DefaultCapabilities(), "CAP_SYS_ADMIN", "CAP_SYS_RESOURCE", "CAP_NET_ADMIN")},
	})
	s.Image = toolImage(t)
	qemu, err := w.Driver.Start(testContext(t), s)
	check(t, err)
	shell := func(t *testing.T, script string) string {
		t.Helper()
		return shellIn(t, w, s.ID, script)
	}

	t.Run("QEMUIsConfined", func(t *testing.T) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", qemu.PID))
		check(t, err)
		for _, want := range []string{`Uid:(\t\d{10}){4}`, `Groups:\s*`, `CapPrm:\t0+`, `CapBnd:\t0+`, `NoNewPrivs:\t1`, `Seccomp:\t2`} {
			if !regexp.MustCompile(`(?m)^` + want + `$`).Match(status) {
				t.Errorf("no line %s in\n%s", want, status)
			}
		}
		for _, dir := range []string{"root", "cwd/../.."} {
			dir = fmt.Sprintf("/proc/%d/%s", qemu.PID, dir)
			if files, err := os.ReadDir(dir); err != nil || len(files) > 0 || os.Mkdir(dir+"/x", 0o700) == nil {
				t.Errorf("%s is writable, or has %v, %v", dir, files, err)
			}
		}
		if mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mounts", qemu.PID)); err != nil || bytes.Count(mounts, []byte("\n")) != 1 {
			t.Errorf("QEMU's mounts: %s, %v", mounts, err)
		}
		if loops, err := mounttest.LoopDevices(s.Dir + "/"); err != nil || len(loops) > 0 {
			t.Errorf("the host has attached the sandbox's disk: %v, %v", loops, err)
		}
		if routes, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/fib_trie", qemu.PID)); err != nil || len(routes) > 0 {
			t.Errorf("QEMU has routes: %s, %v", routes, err)
		}
	})
	t.Run("ClockHasTheHostsFrequency", func(t *testing.T) {
		info, err := os.ReadFile("/proc/cpuinfo")
		check(t, err)
		line := regexp.MustCompile(`bogomips.*`)
		if got, want := line.FindString(shell(t, "cat /proc/cpuinfo")), line.FindString(string(info)); got != want {
			t.Errorf("the machine has %q, and the host %q", got, want)
		}
	})
	t.Run("RootCannotWriteTheTemplate", func(t *testing.T) {
		shell(t, "mkdir /disks; mount -t devtmpfs dev /disks; blockdev --setrw /disks/vda; ! dd if=/dev/zero of=/disks/vda count=1 conv=fsync")
	})
	t.Run("ModulesLoadOnDemand", func(t *testing.T) {
		shell(t, "ip link add v0 type veth; ip link del v0; : </dev/fuse; : </dev/net/tun; test -e /proc/sys/net/bridge")
	})
	t.Run("ContainerEnginesCanMountOverlays", func(t *testing.T) {
		shell(t, "cd /var/lib/docker; mkdir -p l/d u w m; touch l/a l/b l/c l/d/old; "+mountOverlay+"; rm -r m/a m/b m/d; mkdir m/d")
		next := w.New(t, runtimetest.Options{Args: s.Args, MemBytes: s.MemBytes, Privileges: s.Privileges, Layer: filepath.Join(t.TempDir(), "layer")})
		check(t, w.Driver.Diff(testContext(t), s.ID, next.Layer, 1<<30))
		next.Image = s.Image
		_, err := w.Driver.Start(testContext(t), next)
		check(t, err)
		if got := shellIn(t, w, next.ID, "cd /var/lib/docker; "+mountOverlay+"; find m | sort"); got != "m\nm/c\nm/d\n" {
			t.Errorf("after a start from the saved files, the overlay has %q", got)
		}
	})
	// Comparing random bytes would not do: a young kernel often reseeds by itself.
	t.Run("RestoreReseedsTheKernel", func(t *testing.T) {
		shell(t, `mkdir /t; mount -t tracefs none /t; cd /t; echo 8 >buffer_size_kb; echo 'p:seed random_ioctl cmd=%si:x32' >kprobe_events; echo 1 >events/kprobes/enable`)
		d, dir, clone := w.Driver, t.TempDir(), w.New(t, runtimetest.Options{MemBytes: s.MemBytes})
		check(t, d.Checkpoint(testContext(t), s.ID, dir, true))
		check(t, d.Seal(testContext(t), dir))
		clone.Image = s.Image
		_, err := d.Restore(testContext(t), clone, dir)
		check(t, err)
		if got := shellIn(t, w, clone.ID, "sed -n 's/.*cmd=//p' /t/trace"); got != fmt.Sprintf("%#x\n%#x\n", unix.RNDADDENTROPY, unix.RNDRESEEDCRNG) {
			t.Errorf("the kernel got the requests %q", got)
		}
	})
	t.Run("Freeze", func(t *testing.T) {
		d := w.Driver
		check(t, errors.Join(d.Freeze(testContext(t), s.ID), d.Freeze(testContext(t), s.ID)))
		_, err := w.Driver.Exec(testContext(t), s.ID, runtime.Command{Args: []string{"/bin/sh", "-c", "echo frozen"}})
		if err == nil || !strings.Contains(err.Error(), "is frozen") {
			t.Errorf("exec in a frozen machine: %v", err)
		}
		check(t, errors.Join(d.Thaw(testContext(t), s.ID), d.Thaw(testContext(t), s.ID)))
		if out := shell(t, "echo thawed"); out != "thawed\n" {
			t.Errorf("after the thaw: %q", out)
		}
	})
	t.Run("CgroupV2", func(t *testing.T) {
		t.Log(shell(t, "cgroup.test -test.v"))
	})
	// A container sees a group with processes in it as the root of the hierarchy.
	t.Run("CgroupV2InAContainer", func(t *testing.T) {
		t.Log(shell(t, `g=/sys/fs/cgroup; mkdir $g/container; echo $$ >$g/container/cgroup.procs; mount --bind $g/container $g
			cgroup.test -test.v -test.run AreCounted`))
	})
	// QEMU must fit the limit even when the machine has touched all its memory.
	t.Run("OOMKillsOneProcess", func(t *testing.T) {
		if out := shell(t, "probe allocate 512 || echo $?"); !strings.HasSuffix(out, "137\n") {
			t.Errorf("allocating 512 MiB with a limit of 384: %q", out)
		}
		// The kernel kills first and prints afterwards, on another port than the exit status.
		testkit.Eventually(t, "the log names the cause", func() bool {
			log, err := os.ReadFile(s.Log)
			check(t, err)
			return regexp.MustCompile(`out of memory: Killed process \d+ \(probe\)`).Match(log)
		})
	})
}

// The wrapper stands for a QEMU without access to KVM, in a directory that only root can reach.
func TestEmulationIsNoFallback(t *testing.T) {
	cfg, dir := runtimetest.MicroVM(t), filepath.Join(t.TempDir(), "qemu")
	cfg.QEMU, cfg.Accel = filepath.Join(dir, "qemu"), "kvm"
	const wrapper = "#!/bin/sh\ncase $* in *'-accel kvm'*) echo no KVM here >&2; exit 1;; *-kernel*) exit 1;; esac\nexec qemu-system-x86_64 \"$@\"\n"
	check(t, errors.Join(os.Chmod(filepath.Dir(dir), 0o700), os.Mkdir(dir, 0o755), os.WriteFile(cfg.QEMU, []byte(wrapper), 0o755)))
	if _, err := microvm.Inspect(testContext(t), cfg); err == nil || !strings.Contains(err.Error(), "no KVM here") {
		t.Errorf("with accel kvm: %v", err)
	}
	if _, err := microvm.Open(cfg, t.TempDir(), t.TempDir(), newCache(t), slog.New(slog.DiscardHandler)); err == nil {
		t.Error("the driver opened without KVM")
	}
}
