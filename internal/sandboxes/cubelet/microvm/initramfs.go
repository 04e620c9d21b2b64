package microvm

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cavaliergopher/cpio"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
)

// initramfs packs init, the kernel's modules and the guest, if any, into a file in memory.
func (d *Driver) initramfs(guest string) (*os.File, error) {
	fd, err := unix.MemfdCreate("initramfs", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("initramfs: %w", err)
	}
	f := os.NewFile(uintptr(fd), "initramfs")
	w := cpio.NewWriter(f)
	if guest != "" {
		err = packFile(w, vminit.GuestPath, guest)
	}
	err = cmp.Or(err, packFile(w, vminit.InitPath, d.cfg.Init), d.packDir(w, vminit.ModulesDir), ignore.NotExist(d.packDir(w, vminit.OnDemandDir)), w.Close())
	if err != nil {
		return nil, fmt.Errorf("initramfs: %w", errors.Join(err, f.Close()))
	}
	return f, nil
}

// packDir adds a directory of the kernel's. If that is missing, it adds an empty one and fails.
func (d *Driver) packDir(w *cpio.Writer, dir string) error {
	if err := w.WriteHeader(&cpio.Header{Name: dir, Mode: cpio.TypeDir | 0o700}); err != nil {
		return err
	}
	files, err := os.ReadDir(filepath.Join(d.cfg.KernelDir, dir))
	for i := 0; i < len(files) && err == nil; i++ {
		name := filepath.Join(dir, files[i].Name())
		err = packFile(w, name, filepath.Join(d.cfg.KernelDir, name))
	}
	return err
}

func packFile(w *cpio.Writer, name, from string) error {
	data, err := os.ReadFile(from)
	if err == nil {
		err = w.WriteHeader(&cpio.Header{Name: name, Mode: cpio.TypeReg | 0o700, Size: int64(len(data))})
	}
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}
