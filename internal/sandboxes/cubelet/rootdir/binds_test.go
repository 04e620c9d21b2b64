package rootdir_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/rootdir"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestUnmountRemovesStackedMountsAndKeepsTheirFiles(t *testing.T) {
	tier.Integration(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source, roots := t.TempDir(), rootdir.Mounts{Dir: t.TempDir()}
	file, at := filepath.Join(source, "work"), roots.VolumePath("box", "volume")
	check(os.WriteFile(file, nil, 0o600))
	check(os.MkdirAll(at, 0o700))
	check(os.Mkdir(roots.VolumePath("box", "unmounted"), 0o700))
	for range 2 {
		check(unix.Mount(source, at, "", unix.MS_BIND, ""))
		t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) }) // only a failed test leaves it
	}

	check(roots.Unmount("box"))
	if _, err := os.Stat(filepath.Dir(at)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory of the mounts remains: %v", err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the mounted file is lost: %v", err)
	}
	check(roots.Unmount("box")) // a removal is repeated after a crash
}
