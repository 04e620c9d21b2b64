package opendirs

import (
	"archive/tar"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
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

func writable(t *testing.T, root string) (names []string) {
	check(t, filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.IsDir() && info.Mode()&0o002 != 0 {
			names = append(names, strings.TrimPrefix(path, root+"/"))
		}
		return err
	}))
	return names
}

func TestOpen(t *testing.T) {
	tier.Integration(t) // it mounts
	root := t.TempDir()
	for _, dir := range []string{"etc/cron.d", "usr/local/bin", "usr/local/lib/node_modules/npm", "usr/local/lib/python3.13/site-packages", "usr/local/lib/python3.13/json", "usr/local/src"} {
		check(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	check(t, os.Symlink("../../etc", filepath.Join(root, "usr/local/share")))
	mount := filepath.Join(root, "usr/local/src")
	check(t, unix.Mount("tmpfs", mount, "tmpfs", 0, "mode=755"))
	t.Cleanup(func() { check(t, unix.Unmount(mount, 0)) })

	Open(root)
	want := []string{"code", "usr/local", "usr/local/bin", "usr/local/lib", "usr/local/lib/node_modules", "usr/local/lib/python3.13", "usr/local/lib/python3.13/site-packages"}
	if got := writable(t, root); !slices.Equal(got, want) {
		t.Errorf("open: %q", got)
	}

	check(t, os.Chmod(filepath.Join(root, "code"), 0o700))
	Open(root)
	if got := writable(t, root); !slices.Equal(got, want[1:]) {
		t.Errorf("open after a second start: %q", got)
	}
}

func TestRestore(t *testing.T) {
	for _, c := range []struct {
		recorded  string
		now, want int64
	}{{"755", 0o777, 0o755}, {"2775", 0o2777, 0o2775}, {"755", 0o700, 0o700}, {"755", 0o1757, 0o1755}, {"", 0o777, 0o777}, {"-1", 0o777, 0o777}, {"77777", 0o777, 0o777}} {
		h := &tar.Header{Typeflag: tar.TypeDir, Mode: c.now, PAXRecords: map[string]string{"SCHILY.xattr." + attribute: c.recorded}}
		if Restore(h); h.Mode != c.want || len(h.PAXRecords) > 0 {
			t.Errorf("recorded %q, now %o: got %o with %v", c.recorded, c.now, h.Mode, h.PAXRecords)
		}
	}
}
