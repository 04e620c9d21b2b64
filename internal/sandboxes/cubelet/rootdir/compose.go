package rootdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/inroot"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Compose replaces box.RootFS with a read-only overlay if the template lacks something that a
// runtime cannot add: mount points, the generated files of a read-only root, or the files of the directories guest and
// gpuDriver, each of which may be "". Unmount removes the overlay.
func (r Mounts) Compose(box *runtime.Sandbox, guest, gpuDriver string) error {
	if len(box.Mounts)+len(box.Privileges.Tmpfs) == 0 && !box.Privileges.ReadOnlyRoot && guest == "" && gpuDriver == "" {
		return nil
	}
	top := filepath.Join(box.Dir, "top")
	if err := errors.Join(os.RemoveAll(top), os.MkdirAll(top, 0o755)); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "root of sandbox %s", box.ID)
	}
	if err := fillTop(box, top, gpuDriver); err != nil {
		return err
	}
	at := filepath.Join(r.path(box.ID), "root")
	if err := errors.Join(os.MkdirAll(at, 0o700), mountOverlay(at, top, guest, gpuDriver, box.RootFS)); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "root of sandbox %s", box.ID)
	}
	box.RootFS = at
	return nil
}

// fillTop populates top, the overlay's layer above the template.
func fillTop(box *runtime.Sandbox, top, gpuDriver string) error {
	base, err := os.OpenRoot(box.RootFS)
	if err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "root of sandbox %s", box.ID)
	}
	defer base.Close()
	if err := copyRootAttrs(base, top); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "root of sandbox %s", box.ID)
	}
	for _, m := range box.Mounts {
		if err := mkdirAll(base, top, strings.TrimPrefix(m.Target, "/")); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "mount at %s", m.Target)
		}
	}
	for i, t := range box.Privileges.Tmpfs {
		dir, err := inroot.Dir(base, t.Path[1:]) // such as /var/run
		if err == nil && sandbox.IsSystemPath(path.Join("/", dir)) {
			err = fmt.Errorf("it is a link to %s", path.Join("/", dir))
		}
		if err == nil {
			box.Privileges.Tmpfs[i].Path, err = "/"+dir, mkdirAll(base, top, dir)
		}
		if err != nil {
			return fault.Wrap(fault.InvalidInput, err, "tmpfs at %s", t.Path)
		}
	}
	if gpuDriver != "" {
		if err := addGPU(base, top, gpuDriver, box.GPU.Devices); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "adding NVIDIA's driver to the template")
		}
	}
	if !box.Privileges.ReadOnlyRoot {
		return nil
	}
	tmp, err := inroot.Dir(base, "tmp")
	if err == nil && tmp == "." {
		err = errors.New("it is a link to /")
	}
	if err != nil {
		return fault.Wrap(fault.InvalidInput, err, "read_only_root: /tmp in the template")
	}
	if tmp != "tmp" {
		box.TmpDir = "/" + tmp
	}
	for _, dir := range []string{tmp, "run", "proc", "sys", "dev"} { // the runtime's mount points
		if err := mkdirAll(base, top, dir); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "read_only_root: /%s in the template", dir)
		}
	}
	if dir, err := inroot.Dir(base, strings.TrimPrefix(box.WorkDir, "/")); err == nil && dir != "." { // Otherwise a command reports the cause.
		if err := mkdirAll(base, top, dir); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "read_only_root: the working directory %s", box.WorkDir)
		}
	}
	for _, f := range box.Files {
		if err := addFile(base, top, f); err != nil {
			return fault.Wrap(fault.InvalidInput, err, "read_only_root: /%s in the template", f.Path)
		}
	}
	box.Files, box.Layer = nil, ""
	return nil
}

// mkdirAll creates the directory name and its parents in top. Directories that exist in the
// template keep their contents, owner and mode. Symbolic links are rejected because they would
// redirect the mount.
func mkdirAll(base *os.Root, top, name string) error {
	at := ""
	for part := range strings.SplitSeq(name, "/") {
		at = path.Join(at, part)
		lower, err := base.Lstat(at)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			lower = nil
		case err != nil:
			return err
		case !lower.IsDir():
			return fmt.Errorf("/%s in the template is not a directory", at)
		}
		dir := filepath.Join(top, at)
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if err := copyAttrs(lower, dir); err != nil {
			return err
		}
	}
	return nil
}

func copyRootAttrs(base *os.Root, top string) error {
	lower, err := base.Lstat(".")
	if err != nil {
		return err
	}
	return copyAttrs(lower, top)
}

// copyAttrs gives dir the owner and mode of lower, or mode 0755 if lower is nil.
func copyAttrs(lower fs.FileInfo, dir string) error {
	if lower == nil {
		return os.Chmod(dir, 0o755)
	}
	if st, ok := lower.Sys().(*syscall.Stat_t); ok {
		if err := os.Chown(dir, int(st.Uid), int(st.Gid)); err != nil {
			return err
		}
	}
	return os.Chmod(dir, lower.Mode())
}

// addFile adds f to top, where the template's links lead.
func addFile(base *os.Root, top string, f runtime.File) error {
	dir := path.Dir(f.Path)
	if f.Dir {
		dir = f.Path
	}
	dir, err := inroot.Dir(base, dir)
	if err != nil {
		return err
	}
	if dir != "." {
		if err := mkdirAll(base, top, dir); err != nil {
			return err
		}
	}
	if f.Dir {
		return nil
	}
	return os.WriteFile(filepath.Join(top, dir, path.Base(f.Path)), f.Data, fs.FileMode(f.Mode))
}

// mountOverlay mounts layers, top first and without those that are "", read-only. It names them by file
// descriptor, so their paths need no escaping.
func mountOverlay(at string, layers ...string) error {
	var names []string
	for _, dir := range layers {
		if dir == "" {
			continue
		}
		fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		defer unix.Close(fd)
		names = append(names, fmt.Sprint("/proc/self/fd/", fd))
	}
	options := "lowerdir=" + strings.Join(names, ":")
	if err := unix.Mount("overlay", at, "overlay", unix.MS_RDONLY|unix.MS_NODEV|unix.MS_NOATIME, options); err != nil {
		return fmt.Errorf("overlay at %s: %w", at, err)
	}
	return unix.Mount("", at, "", unix.MS_PRIVATE, "")
}
