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

// AttachVolume mounts the ext4 file image at target for writing, and creates target.
//
// Two mounts of one image would corrupt it, and the mount table cannot rule that out: a lazy
// unmount or another mount namespace keeps a file system alive unseen. So the file is locked, and
// the loop device keeps the lock until the kernel has written and closed the file system.
// AttachVolume waits for the lock until ctx ends, and then returns ErrImageBusy.
func AttachVolume(ctx context.Context, image, target string) (err error) {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for retry := backoff.New(2*time.Millisecond, 200*time.Millisecond); ; {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return fmt.Errorf("lock %s: %w", image, err)
		}
		if retry.Wait(ctx) != nil {
			return ErrImageBusy
		}
	}
	if err := os.MkdirAll(target, 0o700); err != nil {
		return err
	}
	// Direct I/O keeps the host from caching the data twice. The kernel ignores the flag if the
	// host's file system lacks it.
	device, err := loop(f, image, unix.LO_FLAGS_DIRECT_IO)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	if err := unix.Mount(device.Name(), target, "ext4", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOATIME, "discard,errors=remount-ro"); err != nil {
		return fmt.Errorf("mount %s: %w", image, err)
	}
	return unix.Mount("", target, "", unix.MS_PRIVATE, "")
}
