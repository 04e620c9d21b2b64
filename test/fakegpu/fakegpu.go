// Package fakegpu stands in for NVIDIA's kernel driver and the files that come with it.
//
// Each card's device is really /dev/random, so a program can open it but cannot compute. Everything above the device is
// real: discovery, both runtime drivers, and gVisor's proxy for NVIDIA's driver.
package fakegpu

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/test/testkit"
)

// Driver is the version of the loaded driver, which gVisor supports.
const Driver = "580.178.04"

const (
	cards       = 4
	isolatedEnv = "PADDOCK_TEST_FAKE_GPU"
	maxLoops    = 2048
)

// Load restarts the test binary in a mount namespace whose /dev and /proc have the driver, with the cards 0 to 3. Call it
// from an init function. The machine's own files do not change.
func Load() {
	if err := load(); err != nil {
		fmt.Fprintln(os.Stderr, "these tests need root, for a mount namespace of their own:", err)
		os.Exit(1)
	}
}

func load() error {
	switch os.Getenv(isolatedEnv) {
	case "":
		unshare, err := exec.LookPath("unshare")
		if err != nil {
			return err
		}
		return syscall.Exec(unshare, append([]string{"unshare", "--mount"}, os.Args...), append(os.Environ(), isolatedEnv+"=entered"))
	case "entered":
		return errors.Join(replaceDev(), replaceProc(), os.Setenv(isolatedEnv, "loaded"))
	}
	return nil
}

// replaceDev makes /dev a directory with the cards, and with links to the machine's devices in /dev/machine.
func replaceDev() error {
	entries, err := os.ReadDir("/dev")
	if err != nil {
		return err
	}
	machine, err := unix.OpenTree(unix.AT_FDCWD, "/dev", unix.OPEN_TREE_CLONE|unix.AT_RECURSIVE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(machine)
	if err := unix.Mount("tmpfs", "/dev", "tmpfs", 0, "mode=755"); err != nil {
		return err
	}
	errs := []error{os.Mkdir("/dev/machine", 0o755), unix.MoveMount(machine, "", unix.AT_FDCWD, "/dev/machine", unix.MOVE_MOUNT_F_EMPTY_PATH)}
	linked := map[string]bool{}
	for _, e := range entries {
		linked[e.Name()] = !strings.HasPrefix(e.Name(), "nvidia")
	}
	for n := range maxLoops { // The kernel adds these when they are needed.
		linked[fmt.Sprint("loop", n)] = true
	}
	for name, wanted := range linked {
		if wanted {
			errs = append(errs, os.Symlink("machine/"+name, "/dev/"+name))
		}
	}
	nodes := []string{"/dev/nvidiactl", "/dev/nvidia-uvm"}
	for n := range cards {
		nodes = append(nodes, fmt.Sprint("/dev/nvidia", n))
	}
	for _, node := range nodes { // gVisor needs a device that it can poll, which /dev/null is not.
		errs = append(errs, unix.Mknod(node, unix.S_IFCHR, int(unix.Mkdev(1, 8))), os.Chmod(node, 0o666))
	}
	return errors.Join(errs...)
}

// replaceProc adds the driver's files to /proc. gVisor may mount another /proc only while one without such a cover exists.
func replaceProc() error {
	if err := errors.Join(os.Mkdir("/dev/proc", 0o555), unix.Mount("proc", "/dev/proc", "proc", 0, ""), unix.Mount("tmpfs", "/proc/driver", "tmpfs", 0, "mode=755")); err != nil {
		return err
	}
	return errors.Join(os.Mkdir("/proc/driver/nvidia", 0o755),
		os.WriteFile("/proc/driver/nvidia/params", []byte("ModifyDeviceFiles: 1\n"), 0o644),
		os.WriteFile("/proc/driver/nvidia/version", []byte("NVRM version: NVIDIA UNIX Kernel Module  "+Driver+"  Release Build\n"), 0o644))
}

// Card is one line in the output of the fake nvidia-smi.
type Card struct {
	Index int
	Model string
	MIG   bool
}

// Install writes the files of a version of the driver, and returns the path of a CDI specification like the one that
// nvidia-ctk writes. Without [Load], devices is false, and /dev/null stands for each device.
func Install(tb testing.TB, driver string, devices bool, list ...Card) (spec string) {
	tb.Helper()
	dir := tb.TempDir()
	node := func(name string, major, minor int) string {
		hostPath := "/dev/null"
		if devices {
			hostPath = "/dev/" + name
		}
		return fmt.Sprintf("{path: /dev/%s, hostPath: %s, major: %d, minor: %d, fileMode: 438, permissions: rwm}", name, hostPath, major, minor)
	}
	var described, printed strings.Builder
	for _, c := range list {
		fmt.Fprintf(&described, "  - name: \"%d\"\n    containerEdits:\n      deviceNodes: [%s, {path: /dev/dri/card%[1]d}]\n",
			c.Index, node(fmt.Sprint("nvidia", c.Index), 195, c.Index))
		fmt.Fprintf(&printed, "echo '%d, GPU-%08[1]d, %s, %s, %s'\n", c.Index, c.Model, driver, map[bool]string{true: "Enabled", false: "[N/A]"}[c.MIG])
	}
	text := strings.NewReplacer("DIR", dir, "VERSION", driver).Replace(fmt.Sprintf(specFormat, &described, node("nvidiactl", 195, 255), node("nvidia-uvm", 510, 0)))
	spec = filepath.Join(dir, "nvidia.yaml")
	testkit.Must(tb,
		os.WriteFile(spec, []byte(text), 0o644),
		os.WriteFile(filepath.Join(dir, "nvidia-smi"), []byte("#!/bin/sh\n"+printed.String()), 0o755),
		os.WriteFile(filepath.Join(dir, "libcuda.so."+driver), library(tb), 0o644))
	return spec
}

const specFormat = `cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
%scontainerEdits:
  env: [NVIDIA_VISIBLE_DEVICES=void]
  deviceNodes: [{path: /dev/nvidia-modeset}, %s, %s]
  hooks:
    - hookName: createContainer
      path: /usr/bin/nvidia-cdi-hook
      args: [nvidia-cdi-hook, create-symlinks, --link, "libcuda.so.1::/usr/lib64/libcuda.so", --link, "../libnvidia-allocator.so.1::/usr/lib64/gbm/nvidia-drm_gbm.so"]
  mounts:
    - {hostPath: /run/nvidia-persistenced/socket, containerPath: /run/nvidia-persistenced/socket}
    - {hostPath: DIR/nvidia-smi, containerPath: /usr/bin/nvidia-smi, options: [ro, nosuid, nodev, rbind, rprivate]}
    - {hostPath: DIR/libcuda.so.VERSION, containerPath: /usr/lib64/libcuda.so.VERSION, options: [ro, nosuid, nodev, rbind, rprivate]}
`

// library returns a small library of this machine, renamed to libcuda.so.1.
func library(tb testing.TB) []byte {
	tb.Helper()
	found, _ := filepath.Glob("/usr/lib/*64*/libutil.so.1") // The pattern is valid.
	program, err := os.ReadFile(append(found, "/usr/lib64/libutil.so.1")[0])
	testkit.Must(tb, err)
	return bytes.ReplaceAll(program, []byte("libutil.so.1"), []byte("libcuda.so.1"))
}
