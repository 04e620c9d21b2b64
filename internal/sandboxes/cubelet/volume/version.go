package volume

import (
	"context"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

// ImageVersion orders the states of one volume. It is ext4's count of lifetime writes, which the kernel
// stores at each unmount, so every copy and backup includes it. A guest could set that count, so
// a guest-written image has the version in its mark instead. It fails if the image is in use.
func ImageVersion(image string) (int64, error) { return lockedVersion(image, readVersion) }

// Version is ImageVersion for a volume of the store.
func (s Store) Version(id string) (int64, error) {
	return lockedVersion(s.path(id), func(image *os.File) (int64, error) {
		switch m, err := s.loan(id); {
		case err != nil:
			return 0, err
		case m != nil:
			return m.version, nil
		}
		return readVersion(image)
	})
}

func lockedVersion(image string, read func(*os.File) (int64, error)) (int64, error) {
	f, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		return 0, fault.Wrap(fault.VolumeInUse, err, "lock %s", image)
	}
	return read(f)
}

func readVersion(image *os.File) (int64, error) {
	switch m, _, err := readMark(image); {
	case err != nil:
		return 0, err
	case m != nil:
		return m.version, nil
	}
	super, err := readSuperblock(image)
	return int64(le.Uint64(super[versionOffset:])), err
}

// CheckVersion returns fault.VolumeLost if a volume's version is below minimum.
func (s Store) CheckVersion(ctx context.Context, id string, minimum int64) error {
	if minimum == 0 {
		return nil
	}
	if _, err := s.AwaitDetached(ctx, id); err != nil {
		return err
	}
	if version, err := s.Version(id); err != nil || version >= minimum {
		return err
	}
	return &fault.Error{
		Code: fault.VolumeLost, Message: "the host has an older state of volume " + id + " than its durable copy",
		Remedy: "wait until the volume is LOST, and return to the copy with `paddock volume restore`",
	}
}
