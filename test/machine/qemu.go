package machine

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const qemuName = "qemu-system-x86_64"

// findQEMU returns QEMU 10 or newer, because gVisor's kvm platform crashes under an older one.
// Setup fills bin/qemu unless PATH has such a version.
func findQEMU(t *testing.T) (path string, bundled bool) {
	t.Helper()
	if path, err := exec.LookPath(filepath.Join(repository(t), "bin", "qemu", qemuName)); err == nil {
		return path, true
	}
	return find(t, qemuName), false
}

// AddQEMU copies QEMU to where the machine's paddock finds it. Call it in Options.Prepare.
func AddQEMU(t *testing.T, root string) {
	t.Helper()
	path, bundled := findQEMU(t)
	if bundled {
		must(t, os.CopyFS(filepath.Join(root, BinDir, "qemu"), os.DirFS(filepath.Dir(path))))
		return
	}
	install(t, root, path, path) // it finds its firmware by a relative path
	if filepath.Dir(path) != BinDir {
		must(t, os.Symlink(path, filepath.Join(root, BinDir, qemuName)))
	}
	for dir := range strings.FieldsSeq(run(t, path, "-L", "help")) {
		if _, err := os.Stat(dir); err == nil {
			run(t, "cp", "-r", "--parents", filepath.Clean(dir), root)
		}
	}
}
