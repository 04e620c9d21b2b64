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

// The sizes of a lasting layer's journal, and of the smallest file system that mke2fs gives one.
const (
	minJournalMiB, maxJournalMiB = 4, 64
	minJournaledBytes            = 9 << 20
)

// AttachLayer creates an ext4 file system with size writable bytes in the sparse file image, and mounts it
// at target, which it creates. It overwrites an existing image. Only a lasting one is usable after a power loss.
func AttachLayer(ctx context.Context, image, target string, size int64, lasting bool) error {
	f, err := FormatLayer(ctx, image, size, 8<<10, lasting)
	if err != nil {
		return err
	}
	return errors.Join(mountLayer(f, image, target), f.Close())
}

// ReattachLayer mounts the lasting image of an earlier AttachLayer.
func ReattachLayer(image, target string) error {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(mountLayer(f, image, target), f.Close())
}

func mountLayer(f *os.File, image, target string) (err error) {
	if err := os.MkdirAll(target, 0o700); err != nil {
		return err
	}
	device, err := attachLoop(f, image, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, device.Close()) }()
	return unix.Mount(device.Name(), target, "ext4", unix.MS_NODEV|unix.MS_NOATIME, "discard,noinit_itable")
}

// FormatLayer creates the file system of AttachLayer without mounting it. The returned file is open for
// reading and writing.
func FormatLayer(ctx context.Context, image string, size, bytesPerInode int64, lasting bool) (*os.File, error) {
	// No blocks are reserved for root, which is the sandbox's own user. The image is sparse, so its journal is zero already.
	args := []string{
		"-q", "-F", "-t", "ext4", "-b", "4096", "-m", "0", "-i", fmt.Sprint(bytesPerInode),
		"-O", "^resize_inode,^metadata_csum,^metadata_csum_seed,uninit_bg", "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1",
	}
	total := withOverhead(size, bytesPerInode)
	if lasting {
		journalMiB := min(max(size>>26, minJournalMiB), maxJournalMiB)
		args = append(args, "-J", fmt.Sprint("size=", journalMiB))
		total = max(total+journalMiB<<20, minJournaledBytes)
	} else {
		args = append(args, "-O", "^has_journal")
	}
	f, err := os.OpenFile(filepath.Clean(image), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := f.Truncate(total); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	mkfs := child.Command(ctx, "mke2fs", append(args, image)...)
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
