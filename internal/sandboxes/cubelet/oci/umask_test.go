package oci

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// With a root of mode 0700, no user but root could run anything.
func TestTheCubeletsUmaskDoesNotReachTheSandbox(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	dirs, s := layout{t.TempDir()}, runtime.Sandbox{RootFS: t.TempDir(), Layer: filepath.Join(t.TempDir(), "layer.tar")}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := errors.Join(
		w.WriteHeader(&tar.Header{Name: "pipe", Typeflag: tar.TypeFifo, Mode: 0o666}), w.Close(),
		os.WriteFile(s.Layer, b.Bytes(), 0o600), os.MkdirAll(dirs.upper(), 0o755), os.Chmod(s.RootFS, 0o755), layer.Unpack(t.Context(), dirs.upper(), s),
	); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]os.FileMode{".": 0o755, "pipe": 0o666} {
		info, err := os.Stat(filepath.Join(dirs.upper(), name))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has mode %o, want %o", name, got, want)
		}
	}
}
