// Package machine runs a test inside an emulated machine: Debian's kernel under
// QEMU, with a chosen number of CPUs, cgroup v2 and by default no network device. It is
// for tests that depend on the kernel or the hardware, or that change global state.
package machine

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	insideEnv = "PADDOCK_TEST_MACHINE"

	// BinDir holds Options.Programs and Options.Build inside the machine. It is
	// first in PATH and is the value of PADDOCK_BIN.
	BinDir = "/usr/local/bin"

	// A panic or reboot ends QEMU. The timer check fails on a busy host.
	kernelArgs = "console=ttyS0 quiet panic=-1 reboot=t no_timer_check nowatchdog cryptomgr.notests mitigations=off init_on_alloc=0"

	defaultTimeout = 20 * time.Minute
)

// Options describes a machine. Every machine has sh, the BusyBox programs, and
// kernel modules that load on demand. It has no Go toolchain.
type Options struct {
	CPUs      int // default 1
	MemoryMiB int // default 1024

	// Programs are copied to BinDir with their shared libraries. Each is a path,
	// or a name in bin/ of the repository ("runsc") or in PATH ("nft").
	Programs []string
	// Build names main packages ("cmd/paddock-guest") to compile into BinDir.
	Build []string
	// Prepare runs on the host before the boot, and can add files below root,
	// which becomes the machine's ext4 root file system.
	Prepare func(root string)
	// Env is added to the test's environment, as NAME=VALUE.
	Env []string
	// KernelArgs are added to the kernel's command line.
	KernelArgs string
	// Tap names a tap device of the caller's network namespace, which becomes eth0.
	Tap string
	// Timeout bounds the test in the machine. The default is 20 minutes.
	Timeout time.Duration

	journal bool // for the root file system
}

// Inside reports whether this process runs in an emulated machine.
func Inside() bool { return os.Getenv(insideEnv) != "" }

// Emulated runs the calling top-level test again in a new machine, where it
// reports true. On the host it reports false after the machine has stopped, and
// fails the test if the run inside failed; the caller then returns.
func Emulated(t *testing.T, o Options) bool {
	t.Helper()
	if Inside() {
		return true
	}
	console, passed := boot(t, o)
	if !passed {
		t.Errorf("the test failed in the emulated machine:\n%s", console)
	} else if testkit.Verbose() {
		t.Logf("console:\n%s", console)
	}
	return false
}

// files are what a machine boots from.
type files struct {
	Options
	kernel, initrd, disk string
}

func prepare(t *testing.T, o Options) files {
	t.Helper()
	dir, kernel := t.TempDir(), filepath.Join(repository(t), "bin", "microvm")
	if _, err := os.Stat(filepath.Join(kernel, "lib", "modules")); err != nil {
		t.Fatalf("this test needs a kernel with its modules: run `scripts/setup.sh test`: %v", err)
	}
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	return files{o, filepath.Join(kernel, "vmlinuz"), initramfs(t, dir, kernel), rootDisk(t, dir, kernel, o)}
}

// command returns QEMU with the given options for the disk.
func (m files) command(ctx context.Context, t *testing.T, drive string) *exec.Cmd {
	program, _ := findQEMU(t)
	qemu := exec.CommandContext(ctx, program,
		"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-nic", "none", "-serial", "stdio",
		"-machine", "q35,sata=off,smbus=off,smm=off,vmport=off,i8042=off", "-accel", "tcg", "-cpu", "max,la57=off",
		"-smp", strconv.Itoa(cmp.Or(m.CPUs, 1)), "-m", strconv.Itoa(cmp.Or(m.MemoryMiB, 1024)),
		"-kernel", m.kernel, "-initrd", m.initrd, "-append", kernelArgs+" "+m.KernelArgs, "-drive", "if=virtio,format=raw,"+drive)
	if m.Tap != "" {
		qemu.Args = append(qemu.Args, "-netdev", "tap,id=net,script=no,downscript=no,ifname="+m.Tap, "-device", "virtio-net-pci,netdev=net,romfile=")
	}
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return qemu
}

// boot runs the calling test in a machine and returns the console output.
func boot(t *testing.T, o Options) (console string, passed bool) {
	t.Helper()
	m := prepare(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), m.Timeout+time.Minute)
	defer cancel()
	qemu := m.command(ctx, t, "cache=unsafe,file="+strings.ReplaceAll(m.disk, ",", ",,"))
	out, err := combinedOutput(qemu)
	console = strings.ReplaceAll(string(out), "\r\n", "\n")
	if err != nil {
		t.Fatalf("QEMU: %v\n%s", err, console)
	}
	return console, strings.Contains(console, exitMarker+"0\n") && strings.Contains(console, "--- PASS: "+t.Name()+" ")
}

// combinedOutput keeps the thread that starts c alive until c ends, because
// Pdeathsig fires when that thread exits.
func combinedOutput(c *exec.Cmd) ([]byte, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return c.CombinedOutput()
}

// repository returns the directory of go.mod.
func repository(t *testing.T) string {
	t.Helper()
	return filepath.Dir(strings.TrimSpace(run(t, "go", "env", "GOMOD")))
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	c.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", c, err, out)
	}
	return string(out)
}

var must = testkit.Must
