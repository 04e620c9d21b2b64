package savedstate

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
)

// A file whose format has no checksum gets one in an extended attribute, which follows each link and rename.
// Files of releases up to 0.4.0, from a backup, or on a file system without such attributes have none.
const checksumAttribute = "user.paddock.checksum"

// ErrNoChecksum reports a file that exists, but cannot be verified.
var ErrNoChecksum = errors.New("the file has no checksum")

type checksum struct {
	Size     int64
	Modified int64 // the file's time when it was last found intact; 0 after damage
	CRC      uint32
}

func (c checksum) store(path string) {
	if b, err := binary.Append(nil, binary.LittleEndian, c); err == nil {
		_ = unix.Setxattr(path, checksumAttribute, b, 0) // the file is usable without it
	}
}

// AddChecksum records the contents of a file that will not change again.
func AddChecksum(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	crc, err := sparse.Checksum(ctx, path, info.Size())
	if err == nil {
		checksum{info.Size(), info.ModTime().UnixNano(), crc}.store(path)
	}
	return err
}

// VerifyFile returns fault.MemoryImageDamaged if a file is missing or differs from its checksum. With quick, it
// reads only a file that was modified or found damaged.
func VerifyFile(ctx context.Context, path string, quick bool) error {
	info, err := os.Stat(path)
	if err != nil {
		return DamagedFile(path, err)
	}
	var want checksum
	b := make([]byte, binary.Size(want))
	n, err := unix.Getxattr(path, checksumAttribute, b)
	if err == nil {
		_, err = binary.Decode(b[:n], binary.LittleEndian, &want)
	}
	modified := info.ModTime().UnixNano()
	switch {
	case err != nil:
		return ErrNoChecksum
	case info.Size() != want.Size:
		return DamagedFile(path, errors.New("wrong size"))
	case quick && modified == want.Modified:
		return nil
	}
	crc, err := sparse.Checksum(ctx, path, want.Size)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil || crc != want.CRC {
		modified, err = 0, DamagedFile(path, cmp.Or(err, errors.New("wrong checksum")))
	}
	if modified != want.Modified {
		checksum{want.Size, modified, want.CRC}.store(path)
	}
	return err
}
