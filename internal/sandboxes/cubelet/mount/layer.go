package mount

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

// AttachLayer creates an ext4 file system with size writable bytes in the sparse file image, and mounts it
// at target, which it creates. It overwrites an existing image.
func AttachLayer(ctx context.Context, image, target string, size int64) (err error) {
	if err := os.MkdirAll(target, 0o700); err != nil {
		return err
	}
	f, err := FormatLayer(ctx, image, size, 8<<10)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	device, err := attachLoop(f, image, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	return unix.Mount(device.Name(), target, "ext4", unix.MS_NODEV|unix.MS_NOATIME, "discard,noinit_itable")
}

// FormatLayer creates the file system of AttachLayer without mounting it. The returned file is open for
// reading and writing.
func FormatLayer(ctx context.Context, image string, size, bytesPerInode int64) (*os.File, error) {
	f, err := os.OpenFile(filepath.Clean(image), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(withOverhead(size, bytesPerInode)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	// The layer is discarded after a crash, so it needs no journal or checksums. No blocks are reserved for root, which
	// is the sandbox's own user.
	mkfs := child.Command(ctx, "mke2fs", "-q", "-F", "-t", "ext4", "-b", "4096", "-m", "0", "-i", fmt.Sprint(bytesPerInode), "-O", "^has_journal,^resize_inode,^metadata_csum,^metadata_csum_seed,uninit_bg", "-E", "nodiscard,lazy_itable_init=1", image)
	if out, err := mkfs.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("mke2fs: %w: %s", errors.Join(ctx.Err(), err, f.Close()), out)
	}
	return f, nil
}

// withOverhead adds the file system's metadata to size: 256 bytes for each inode, and bitmaps.
func withOverhead(size, bytesPerInode int64) int64 {
	const fixedOverhead = 2 << 20
	return (size + size/bytesPerInode*256 + size/32 + fixedOverhead) &^ 4095
}
