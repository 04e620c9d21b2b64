package mount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// ErrImageBusy means that an earlier mount of an image still exists somewhere on the machine.
var ErrImageBusy = errors.New("the image is still mounted")

// LockVolume opens the ext4 file image for writing, locks it, and allocates all of its blocks.
//
// Two mounts of one image would corrupt it, and the mount table cannot rule that out: a lazy
// unmount or another mount namespace keeps a file system alive unseen. So the file is locked, and
// a loop device or a virtual machine keeps the lock until it has closed the file system.
// LockVolume waits for the lock until ctx ends, and then returns ErrImageBusy. It calls locked
// before the allocation.
func LockVolume(ctx context.Context, image string, locked func() error) (*os.File, error) {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err = awaitLock(ctx, f); err == nil {
		err = locked()
	}
	if err == nil {
		err = allocate(f)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func awaitLock(ctx context.Context, f *os.File) error {
	for retry := backoff.New(2*time.Millisecond, 200*time.Millisecond); ; {
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			return os.NewSyscallError("flock", err)
		}
		if retry.Wait(ctx) != nil {
			return ErrImageBusy
		}
	}
}

// AttachVolume mounts a file from LockVolume at target for writing, and creates target. The caller
// closes f.
func AttachVolume(f *os.File, target string) (err error) {
	image := f.Name()
	if err := os.MkdirAll(target, 0o700); err != nil {
		return err
	}
	var flags uint32
	if allowsDirectWrites(f) {
		flags = unix.LO_FLAGS_DIRECT_IO // so that the host does not cache the data twice
	}
	device, err := attachLoop(f, image, flags)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	// Discards and the zeroing of inode tables would both punch holes in the image.
	if err := unix.Mount(device.Name(), target, "ext4", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOATIME, "noinit_itable,errors=remount-ro"); err != nil {
		return fmt.Errorf("mount %s: %w", image, err)
	}
	return unix.Mount("", target, "", unix.MS_PRIVATE, "")
}

// allowsDirectWrites reports whether a loop device may write to image with direct I/O. A page of the mounted file
// system can change while it is being written. If the host's file system keeps checksums of data, as Btrfs does, it may
// then store a wrong one, and the block becomes unreadable. Only ext4 and XFS are known to keep none.
func allowsDirectWrites(image *os.File) bool {
	var disk unix.Statfs_t
	return unix.Fstatfs(int(image.Fd()), &disk) == nil && (disk.Type == unix.EXT4_SUPER_MAGIC || disk.Type == unix.XFS_SUPER_MAGIC)
}

// allocate gives an image all of its blocks. A write to a hole fails when the host's disk is full,
// and ext4 then aborts its journal and stays read-only until it is unmounted.
func allocate(image *os.File) error {
	var st unix.Stat_t
	var disk unix.Statfs_t
	fd := int(image.Fd())
	if err := errors.Join(unix.Fstat(fd, &st), unix.Fstatfs(fd, &disk)); err != nil {
		return err
	}
	// A failed allocation would keep its blocks and fill the disk.
	need, free := st.Size-st.Blocks*512, int64(disk.Bavail)*disk.Bsize
	if need > free {
		return fmt.Errorf("it needs %d MiB more of the host's disk, which has %d MiB free: %w", need>>20, free>>20, unix.ENOSPC)
	}
	for {
		switch err := unix.Fallocate(fd, 0, 0, st.Size); {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSPC) && need <= 0: // some file systems want free space regardless
			return nil
		default:
			return os.NewSyscallError("fallocate", err)
		}
	}
}
