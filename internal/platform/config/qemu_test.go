package config

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestBundledQEMUReplacesOnlyTheDefault(t *testing.T) {
	with, without := t.TempDir(), t.TempDir()
	bundled := filepath.Join(with, "qemu", "qemu-system-x86_64")
	if err := errors.Join(os.Mkdir(filepath.Dir(bundled), 0o755), os.WriteFile(bundled, nil, 0o755)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ setting, dir, want string }{
		{Default().Cubelet.MicroVM.QEMU, with, bundled},
		{Default().Cubelet.MicroVM.QEMU, without, "qemu-system-x86_64"},
		{"/usr/bin/qemu-system-x86_64", with, "/usr/bin/qemu-system-x86_64"},
	} {
		if got := preferBundledQEMU(c.setting, c.dir); got != c.want {
			t.Errorf("%s in %s: got %s, want %s", c.setting, c.dir, got, c.want)
		}
	}
}
