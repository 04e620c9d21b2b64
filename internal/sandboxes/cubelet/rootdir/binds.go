// Package rootdir prepares the host's side of a sandbox's root: bind mounts of host directories,
// and a read-only overlay for what the template lacks.
package rootdir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// Mounts manages the bind mounts and root overlays of all sandboxes.
type Mounts struct {
	// Dir holds the mount points. It must not be below a directory that is removed recursively
	// while they are mounted.
	Dir    string
	Config config.Cubelet
}

// path returns the directory for the mounts of a box.
func (r Mounts) path(box string) string { return filepath.Join(r.Dir, box) }

// Bind mounts host directories at paths that only the cubelet controls and sets box.Mounts. A user
// who can write to those directories therefore cannot redirect a later sandbox's mount.
func (r Mounts) Bind(box *runtime.Sandbox, mounts []hostpolicy.HostMount) error {
	box.Mounts = nil
	for n, m := range mounts {
		at := filepath.Join(r.path(box.ID), strconv.Itoa(n))
		if err := r.bindOne(m, at); err != nil {
			return err
		}
		bound, err := restrict(m, at)
		if err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "mount of %s", m.Source)
		}
		box.Mounts = append(box.Mounts, bound)
	}
	return nil
}

// VolumePath returns the mount point of a volume of a box.
func (r Mounts) VolumePath(box, id string) string { return filepath.Join(r.path(box), id) }

// AttachVolume mounts a volume and adds it to box.Mounts, unless it has no target. Call it after Bind.
func (r Mounts) AttachVolume(ctx context.Context, box *runtime.Sandbox, from volume.Store, m volume.Mount) error {
	source, err := from.Attach(ctx, m.ID, r.VolumePath(box.ID, m.ID))
	if err == nil && m.Target != "" {
		box.Mounts = append(box.Mounts, runtime.Mount{Source: source, Target: m.Target})
	}
	return err
}

// BindVersion is AttachVolume for a read-only volume, whose file system is mounted at from.
func (r Mounts) BindVersion(box *runtime.Sandbox, m volume.ReadOnly, from string) error {
	data, err := volume.DataPath(m.ID, from)
	if err != nil {
		return err
	}
	at := r.VolumePath(box.ID, m.ID)
	if err := errors.Join(os.MkdirAll(at, 0o700), unix.Mount(data, at, "", unix.MS_BIND, "")); err != nil {
		return err
	}
	bound, err := restrict(hostpolicy.HostMount{Target: m.Target, ReadOnly: true}, at)
	if err == nil && m.Target != "" {
		box.Mounts = append(box.Mounts, bound)
	}
	return err
}

// AllowExec sets box.ExecDir if box.Dir is on a noexec mount. The host's own mount keeps its flags.
func (r Mounts) AllowExec(box *runtime.Sandbox) error {
	box.ExecDir = ""
	var st unix.Statfs_t
	if err := errors.Join(os.MkdirAll(box.Dir, 0o700), unix.Statfs(box.Dir, &st)); err != nil || st.Flags&unix.ST_NOEXEC == 0 {
		return err
	}
	at := filepath.Join(r.path(box.ID), "exec")
	err := errors.Join(os.MkdirAll(at, 0o700), unix.Mount(box.Dir, at, "", unix.MS_BIND, ""))
	if err == nil {
		err = errors.Join(unix.Mount("", at, "", unix.MS_PRIVATE, ""), unix.Mount("", at, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_NOSUID|unix.MS_NODEV, ""))
	}
	if err != nil {
		return &fault.Error{
			Code: fault.RuntimeFailed, Message: "the data directory is mounted noexec, and mounting a sandbox's files without that option failed", Cause: err,
			Remedy: "put data_dir on a file system that is mounted without noexec",
		}
	}
	box.ExecDir = at
	return nil
}

func (r Mounts) bindOne(m hostpolicy.HostMount, at string) (err error) {
	dir, err := hostpolicy.AllowedDir(r.Config, m) // the configuration may have changed since admission
	if err != nil {
		return err
	}
	// The operator's path may contain symbolic links; the path below it must not.
	base, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fault.Wrap(fault.MountDenied, err, "%s", dir)
	}
	defer unix.Close(base)
	below, err := filepath.Rel(dir, m.Source)
	if err != nil {
		return fault.Wrap(fault.MountDenied, err, "%s", m.Source)
	}
	fd, err := unix.Openat2(base, below, &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS})
	if err != nil {
		return fault.Wrap(fault.MountDenied, err, "%s: must be a directory with no symbolic links in its path", m.Source)
	}
	defer unix.Close(fd)
	if err := os.MkdirAll(at, 0o700); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "mount of %s", m.Source)
	}
	// No MS_REC: mounts below the directory stay hidden.
	if err := unix.Mount(fmt.Sprintf("/proc/self/fd/%d", fd), at, "", unix.MS_BIND, ""); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "mount of %s", m.Source)
	}
	return nil
}

// restrict sets the flags of the bind mount at. A remount replaces all flags, so
// the restrictions of the host's own mount are repeated, here and to the runtime.
func restrict(m hostpolicy.HostMount, at string) (runtime.Mount, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(at, &st); err != nil {
		return runtime.Mount{}, err
	}
	bound := runtime.Mount{Source: at, Target: m.Target, ReadOnly: m.ReadOnly || st.Flags&unix.ST_RDONLY != 0, NoExec: st.Flags&unix.ST_NOEXEC != 0}
	flags := uintptr(unix.MS_BIND | unix.MS_REMOUNT | unix.MS_NOSUID | unix.MS_NODEV)
	if bound.ReadOnly {
		flags |= unix.MS_RDONLY
	}
	if bound.NoExec {
		flags |= unix.MS_NOEXEC
	}
	return bound, errors.Join(unix.Mount("", at, "", unix.MS_PRIVATE, ""), unix.Mount("", at, "", flags, ""))
}

// Unmount undoes Bind, AttachVolume, BindVersion, AllowExec and Compose for a box. It removes only empty directories,
// so that a mount that is still attached cannot lose files.
func (r Mounts) Unmount(box string) error {
	dir := r.path(box)
	list, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, e := range list {
		at := filepath.Join(dir, e.Name())
		err := unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		for err == nil { // a repeated start may have stacked mounts
			err = unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		}
		if !errors.Is(err, unix.EINVAL) {
			errs = append(errs, fmt.Errorf("unmount %s: %w", at, err))
		}
		errs = append(errs, os.Remove(at))
	}
	return errors.Join(append(errs, os.Remove(dir))...)
}

// Sweep unmounts the directories of all boxes except those that keep selects.
func (r Mounts) Sweep(keep func(box string) bool) error {
	list, err := os.ReadDir(r.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	for _, e := range list {
		if !keep(e.Name()) {
			errs = append(errs, r.Unmount(e.Name()))
		}
	}
	return errors.Join(errs...)
}
