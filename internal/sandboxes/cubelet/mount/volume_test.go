package mount_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/test/service"
)

// usesDirectIO reports whether the loop device that is mounted at dir bypasses the page cache, and unmounts it.
func usesDirectIO(t *testing.T, dir string) bool {
	var root unix.Stat_t
	statErr := unix.Stat(dir, &root)
	direct, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/loop/dio", unix.Major(root.Dev), unix.Minor(root.Dev)))
	check(t, errors.Join(statErr, err, mount.Detach(dir)))
	return string(direct) == "1\n"
}

func TestWritableImagesAvoidDirectIOWhereDataHasChecksums(t *testing.T) {
	for kind, want := range map[string]bool{"ext4": true, "xfs": true, "btrfs": false} {
		t.Run(kind, func(t *testing.T) {
			disk, at := filepath.Join(t.TempDir(), "disk"), filepath.Join(t.TempDir(), "mount")
			service.MountDisk(t, disk, kind, 320<<20)
			path := filepath.Join(disk, "image")
			check(t, mount.AttachLayer(t.Context(), path, at, 16<<20, false))
			if usesDirectIO(t, at) {
				t.Error("a writable layer has direct I/O")
			}

			volume, err := mount.LockVolume(t.Context(), path, func() error { return nil })
			check(t, err)
			defer volume.Close()
			// QEMU gets this descriptor.
			if flags, err := unix.FcntlInt(volume.Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_DIRECT != 0 {
				t.Errorf("the volume's file has the flags %#o: %v", flags, err)
			}
			check(t, mount.AttachVolume(volume, at))
			if got := usesDirectIO(t, at); got != want {
				t.Errorf("a volume has direct I/O: %t", got)
			}
		})
	}
}
