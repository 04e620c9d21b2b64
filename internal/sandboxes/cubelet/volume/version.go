package volume

import (
	"context"
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

// versionOffset locates s_kbytes_written in the superblock.
const versionOffset = 1024 + 0x178

// ImageVersion orders the states of one volume. It is ext4's count of lifetime writes, which the kernel
// stores at each unmount, so every copy and backup includes it. It fails if the image is mounted.
func ImageVersion(image string) (int64, error) {
	f, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		return 0, fault.Wrap(fault.VolumeInUse, err, "lock %s", image)
	}
	var b [8]byte
	_, err = f.ReadAt(b[:], versionOffset)
	return int64(binary.LittleEndian.Uint64(b[:])), err
}

// Version is ImageVersion for a volume of the store.
func (s Store) Version(id string) (int64, error) { return ImageVersion(s.path(id)) }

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
