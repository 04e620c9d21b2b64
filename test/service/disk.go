package service

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// MountDisk mounts a new file system of a kind, such as xfs or btrfs, at dir until the test ends. Its sparse file is
// next to dir.
func MountDisk(tb testing.TB, dir, kind string, size int64) {
	tb.Helper()
	tier.Integration(tb)
	run := func(name string, args ...string) string {
		program, err := Program(name)
		must(tb, err)
		out, err := exec.CommandContext(tb.Context(), program, args...).CombinedOutput()
		if err != nil {
			tb.Fatalf("%s: %v: %s", name, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	must(tb, os.MkdirAll(dir, 0o700))
	f, err := os.CreateTemp(filepath.Dir(dir), ".disk-*")
	must(tb, err)
	defer os.Remove(f.Name()) // the loop device keeps it
	defer f.Close()
	must(tb, f.Truncate(size))
	run("mkfs."+kind, "-q", f.Name())
	run("mount", "-o", "loop,noatime", f.Name(), dir)
	cleanUp(tb, func() error { return syscall.Unmount(dir, syscall.MNT_DETACH) })
	run("losetup", "--direct-io=on", run("findmnt", "--noheadings", "--output=SOURCE", dir)) // like a disk, it has no cache of its own
}
