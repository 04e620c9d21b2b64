package vminit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
)

const (
	layerDir = "/layer"
	upperDir = layerDir + "/up"
	// mergedDir is the overlay, which init can always write. newRoot is the sandbox's mount of it.
	mergedDir = "/merged"
	newRoot   = "/sandbox"
	shmDir    = "/shm"

	// restrictedFlags are the mount flags of a file system without programs or devices.
	restrictedFlags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	remountReadOnly = unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY
)

// nestedDirs are where container engines keep their layers. An overlay cannot be the upper layer of
// another, so a sandbox that can run an engine gets these directories straight from the writable disk.
var nestedDirs = []string{"var/lib/docker", "var/lib/containerd", "var/lib/containers"}

type mountPoint struct {
	source, target, kind string
	flags                uintptr
	options              string
}

func mountAll(list []mountPoint) error {
	for _, m := range list {
		if m.flags&unix.MS_BIND == 0 {
			if err := os.MkdirAll(m.target, 0o755); err != nil {
				return err
			}
		}
		if err := unix.Mount(m.source, m.target, m.kind, m.flags, m.options); err != nil {
			return fmt.Errorf("mount %s at %s: %w", m.source, m.target, err)
		}
	}
	return nil
}

var layerMount = mountPoint{"/dev/vdb", layerDir, "ext4", unix.MS_NOATIME | unix.MS_NODEV, "discard,noinit_itable"}

func mountDisks() error {
	err := mountAll([]mountPoint{
		{"/dev/vda", "/template", "ext4", unix.MS_RDONLY, "noload"},
		layerMount,
		{"shm", shmDir, "tmpfs", restrictedFlags, "mode=1777"},
	})
	return errors.Join(err, os.Mkdir(upperDir, 0o755), os.Mkdir(layerDir+"/work", 0o700), os.Mkdir(newRoot, 0o755))
}

// mountOverlay turns off the features whose markers a layer cannot hold.
func mountOverlay() error {
	const options = "lowerdir=/template,upperdir=" + upperDir + ",workdir=" + layerDir + "/work,redirect_dir=off,metacopy=off,index=off,xino=on"
	return mountAll([]mountPoint{{"overlay", mergedDir, "overlay", unix.MS_NODEV | unix.MS_NOATIME, options}})
}

// mountRoot mounts the sandbox's files at newRoot. Everything writable is nodev, so that CAP_MKNOD gives
// no access to the disks.
func (m *machine) mountRoot() (err error) {
	if err := mountOverlay(); err != nil {
		return err
	}
	if m.spec.administers() && !m.spec.ReadOnlyRoot {
		_ = loadOnDemand("br_netfilter") // the kernel never asks for it; Docker reports if it is missing
		for _, dir := range nestedDirs {
			if err := m.prepareNested(dir); err != nil {
				return fmt.Errorf("/%s: %w", dir, err)
			}
		}
	}
	mounts := []mountPoint{{mergedDir, newRoot, "", unix.MS_BIND, ""}}
	if os.Chmod(GuestPath, 0o755) == nil { // absent unless the host supplies one
		guest := newRoot + m.spec.Args[0]
		mounts = append(mounts, mountPoint{GuestPath, guest, "", unix.MS_BIND, ""}, mountPoint{guest, guest, "", remountReadOnly, ""})
	}
	for _, dir := range m.nested {
		mounts = append(mounts, mountPoint{upperDir + "/" + dir, newRoot + "/" + dir, "", unix.MS_BIND, ""})
	}
	if err := mountAll(mounts); err != nil {
		return err
	}
	if m.root, err = os.Open(newRoot); err != nil {
		return err
	}
	return inRoot(newRoot, m.spec.mountTmpfs)
}

// mountTmpfs mounts the scratch directories of a read-only root, and those that the create has asked for.
func (s Spec) mountTmpfs() error {
	const restricted = unix.MS_NOSUID | unix.MS_NODEV
	var mounts []mountPoint
	if s.ReadOnlyRoot {
		tmp, err := filepath.EvalSymlinks("/tmp") // it may lead below /run
		if err != nil {
			return err
		}
		mounts = []mountPoint{{"tmpfs", "/run", "tmpfs", restricted, "mode=755"}, {"tmpfs", tmp, "tmpfs", restricted, "mode=1777"}}
	}
	for _, t := range s.Tmpfs {
		var flags uintptr = restricted
		if !t.Exec {
			flags |= unix.MS_NOEXEC
		}
		if t.ReadOnly {
			flags |= unix.MS_RDONLY
		}
		mounts = append(mounts, mountPoint{"tmpfs", t.Path, "tmpfs", flags, strings.Join(t.Settings, ",")})
	}
	return mountAll(mounts)
}

// prepareNested moves all of a directory into the upper layer, unless its path has a link or a file.
func (m *machine) prepareNested(dir string) error {
	merged, upper, ctx := mergedDir, upperDir+"/"+dir, context.Background()
	for name := range strings.SplitSeq(dir, "/") {
		merged += "/" + name
		if info, err := os.Lstat(merged); err == nil && !info.IsDir() {
			return nil
		}
	}
	if !layer.IsOpaque(upper) {
		const draft = layerDir + "/nested"
		err := inOrder(
			func() error { return os.MkdirAll(merged, 0o755) },
			func() error { return layer.CopyOpaque(ctx, merged, draft) },
			func() error { return os.Chmod(merged, 0o700) }, // copies its parents to the upper layer
			func() error { return unix.Unmount(mergedDir, 0) },
			func() error { return errors.Join(os.RemoveAll(upper), os.Rename(draft, upper)) },
			mountOverlay,
		)
		if err != nil {
			return err
		}
	}
	m.nested = append(m.nested, dir)
	return layer.OpenNested(ctx, upper)
}

// inRoot runs do with dir as its root, so that links resolve as they do for the sandbox.
func inRoot(dir string, do func() error) error {
	return child.OnDisposableThread(func() error {
		return inOrder(func() error { return unix.Unshare(unix.CLONE_FS) }, func() error { return unix.Chroot(dir) }, do)
	})
}

// switchRoot completes the sandbox's root and makes it that of this process.
func (s Spec) switchRoot() error {
	if err := os.Chdir(newRoot); err != nil {
		return err
	}
	mounts := []mountPoint{
		{"proc", "proc", "proc", restrictedFlags, ""},
		{"sysfs", "sys", "sysfs", restrictedFlags, ""},
		{"cgroup2", "sys/fs/cgroup", "cgroup2", restrictedFlags, ""},
		{"tmpfs", "dev", "tmpfs", restrictedFlags, "mode=755,size=1m"},
		{"devpts", "dev/pts", "devpts", restrictedFlags &^ unix.MS_NODEV, "ptmxmode=0666,mode=0620,gid=5"},
		{"mqueue", "dev/mqueue", "mqueue", restrictedFlags, ""},
	}
	if !s.administers() {
		mounts = append(mounts, mountPoint{"proc/sys", "proc/sys", "", unix.MS_BIND, ""}, mountPoint{"proc/sysrq-trigger", "proc/sysrq-trigger", "", unix.MS_BIND, ""})
		for _, path := range []string{"proc/sys", "proc/sysrq-trigger", "sys", "sys/fs/cgroup"} {
			mounts = append(mounts, mountPoint{path, path, "", remountReadOnly | restrictedFlags, ""})
		}
	}
	if s.ReadOnlyRoot {
		mounts = append(mounts, mountPoint{".", ".", "", remountReadOnly | unix.MS_NODEV, ""})
	}
	if err := mountAll(mounts); err != nil {
		return err
	}
	if err := s.fillDev(); err != nil {
		return fmt.Errorf("/dev: %w", err)
	}
	// Moved over the initramfs: breaking out of the chroot leads back into it.
	return os.NewSyscallError("switch_root", errors.Join(unix.Mount(".", "/", "", unix.MS_MOVE, ""), unix.Chroot(".")))
}

// fillDev makes the devices, and then stops the kernel from honoring any others. Opening one loads its module.
func (s Spec) fillDev() error {
	err := errors.Join(os.Mkdir("dev/net", 0o755), os.Mkdir("dev/shm", 0o755), unix.Mount(shmDir, "dev/shm", "", unix.MS_BIND, ""),
		unix.Mount("", "dev", "", unix.MS_BIND|unix.MS_REMOUNT|restrictedFlags&^unix.MS_NODEV, ""))
	add := func(name string, mode, major, minor uint32) {
		name = "dev/" + name
		err = errors.Join(err, unix.Mknod(name, mode, int(unix.Mkdev(major, minor))), unix.Chmod(name, mode&0o777), unix.Mount(name, name, "", unix.MS_BIND, ""))
	}
	for name, n := range map[string][2]uint32{
		"null": {1, 3}, "zero": {1, 5}, "full": {1, 7}, "random": {1, 8}, "urandom": {1, 9}, "tty": {5, 0}, "fuse": {10, 229}, "net/tun": {10, 200},
	} {
		add(name, unix.S_IFCHR|0o666, n[0], n[1])
	}
	const fd = "/proc/self/fd"
	for name, to := range map[string]string{"ptmx": "pts/ptmx", "fd": fd, "stdin": fd + "/0", "stdout": fd + "/1", "stderr": fd + "/2"} {
		err = errors.Join(err, os.Symlink(to, "dev/"+name))
	}
	if !s.administers() {
		return errors.Join(err, unix.Mount("", "dev", "", unix.MS_BIND|unix.MS_REMOUNT|restrictedFlags, ""))
	}
	add("loop-control", unix.S_IFCHR|0o660, 10, 237)
	for n := range uint32(8) {
		add(fmt.Sprint("loop", n), unix.S_IFBLK|0o660, 7, n)
	}
	return err
}
