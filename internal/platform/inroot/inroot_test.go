package inroot

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestDir(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.MkdirAll(filepath.Join(dir, "store/v1/etc"), 0o755), os.WriteFile(filepath.Join(dir, "file"), nil, 0o644))
	for name, target := range map[string]string{
		"relative": "store/v1/etc", "absolute": "/store/v1/etc/", "chain": "store/current/etc", "store/current": "/store/v1", "above": "../../store",
		"back": "relative/..", "root": "/", "dangling": "store/new/etc", "detour": "missing/../store", "loop": "loop", "plain": "file",
		"long": strings.Repeat("./", 600),
	} {
		err = errors.Join(err, os.Symlink(target, filepath.Join(dir, name)))
	}
	root, openErr := os.OpenRoot(dir)
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for name, want := range map[string]string{
		"store": "store", "relative": "store/v1/etc", "absolute": "store/v1/etc", "chain": "store/v1/etc", "above": "store", "back": "store/v1",
		"root": ".", "dangling": "store/new/etc", "missing": "missing", "/chain/ssl": "store/v1/etc/ssl",
	} {
		if got, err := Dir(root, name); got != want || err != nil {
			t.Errorf("%s leads to %q (%v), want %q", name, got, err, want)
		}
	}
	for name, want := range map[string]error{"detour": syscall.ENOENT, "loop": syscall.ELOOP, "plain": syscall.ENOTDIR, "long": syscall.ENAMETOOLONG} {
		if got, err := Dir(root, name); !errors.Is(err, want) {
			t.Errorf("%s leads to %q (%v), want %v", name, got, err, want)
		}
	}
}
