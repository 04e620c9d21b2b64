package volume_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/test/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fsck(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "/sbin/e2fsck", args...).CombinedOutput(); err != nil {
		t.Fatalf("e2fsck: %v\n%s", err, out)
	}
}

func attach(t *testing.T, s volume.Store, id string) (at, data string) {
	t.Helper()
	at = filepath.Join(t.TempDir(), "at")
	data, err := s.Attach(t.Context(), id, at)
	check(t, err)
	t.Cleanup(func() { check(t, mount.Detach(at)) })
	return at, data
}

func TestSizes(t *testing.T) {
	tier.Integration(t)
	for _, size := range []int64{16 << 20, 100_000_001, 130 << 20, 3 << 30} {
		s := volume.Store{Dir: t.TempDir()}
		check(t, s.Create("v", size, volume.Owner{}))
		sizes, err := s.Open()
		if err != nil || sizes["v"] != size || s.Written() > 2<<20 {
			t.Errorf("size %d: stored as %v with %d bytes written, %v", size, sizes, s.Written(), err)
		}
		fsck(t, "-fn", filepath.Join(s.Dir, "v.ext4"))
		_, data := attach(t, s, "v")
		var st unix.Statfs_t
		check(t, unix.Statfs(data, &st))
		if free := int64(st.Bavail) * st.Bsize; free > size || free < size*9/10-8<<20 {
			t.Errorf("size %d: %d bytes are free", size, free)
		}
	}
}

// A copy of a mounted volume is what a power loss leaves: only the journal has the new file.
func TestJournalRecoversSyncedFiles(t *testing.T) {
	tier.Integration(t)
	s := volume.Store{Dir: t.TempDir()}
	check(t, s.Create("v", 16<<20, volume.Owner{}))
	_, data := attach(t, s, "v")
	f, err := os.Create(filepath.Join(data, "note"))
	check(t, err)
	_, err = f.WriteString("synced")
	check(t, errors.Join(err, f.Sync(), f.Close()))
	image, err := os.ReadFile(filepath.Join(s.Dir, "v.ext4"))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(s.Dir, "copy.ext4"), image, 0o600))

	check(t, s.Create("copy", 16<<20, volume.Owner{})) // must not replace it
	at, data := attach(t, s, "copy")
	if got, err := os.ReadFile(filepath.Join(data, "note")); err != nil || string(got) != "synced" {
		t.Errorf("%q, %v", got, err)
	}
	check(t, unix.Mount("", at, "", unix.MS_REMOUNT|unix.MS_RDONLY, "")) // writes everything back
	fsck(t, "-fn", filepath.Join(s.Dir, "copy.ext4"))
}

func TestNeverMountedTwice(t *testing.T) {
	tier.Integration(t)
	s := volume.Store{Dir: t.TempDir()}
	check(t, s.Create("v", 16<<20, volume.Owner{}))
	at, data := attach(t, s, "v")
	open, err := os.Open(data)
	check(t, err)
	check(t, unix.Unmount(at, unix.MNT_DETACH)) // the open directory keeps the file system alive
	check(t, os.Remove(at))                     // also detaches the copies in other tests' mount namespaces

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Attach(canceled, "v", at); !errors.Is(err, fault.VolumeInUse) {
		t.Errorf("while the first mount is alive: %v", err)
	}
	check(t, open.Close())
	attach(t, s, "v")
	if _, err := s.Attach(t.Context(), "missing", at); !errors.Is(err, fault.VolumeLost) {
		t.Errorf("without a file: %v", err)
	}
}
