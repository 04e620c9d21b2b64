package savedstate

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/test/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// On a noexec data directory the runtime opens its layer through a bind mount, so the file's path
// does not name the sandbox's directory.
func TestUnlinkedBytesOnANoexecDataDirectory(t *testing.T) {
	tier.Integration(t)
	mountNew := func(source, kind string, flags uintptr) string {
		at := t.TempDir()
		check(t, unix.Mount(source, at, kind, flags, ""))
		t.Cleanup(func() { check(t, unix.Unmount(at, unix.MNT_DETACH)) })
		return at
	}
	dir := filepath.Join(mountNew("tmpfs", "tmpfs", unix.MS_NOEXEC), "box", "runtime")
	check(t, os.MkdirAll(dir, 0o700))
	bound := mountNew(dir, "", unix.MS_BIND)
	check(t, unix.Mount("", bound, "", unix.MS_BIND|unix.MS_REMOUNT, ""))

	const size = 2 << 20
	unlinked, named, otherDisk := filepath.Join(bound, "layer"), filepath.Join(bound, "named"), filepath.Join(t.TempDir(), "layer")
	for _, path := range []string{unlinked, unlinked, named, otherDisk} { // a file that is open twice counts once
		check(t, os.WriteFile(path, make([]byte, size), 0o600))
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		check(t, err)
		t.Cleanup(func() { check(t, f.Close()) })
	}
	check(t, errors.Join(os.Remove(unlinked), os.Remove(otherDisk)))
	if got := UnlinkedBytes(os.Getpid(), dir); got != size {
		t.Errorf("%d bytes, want %d", got, size)
	}
}
