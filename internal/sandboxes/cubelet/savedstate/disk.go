package savedstate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

// DiskUsage returns the disk space of the files in dir. It skips mounts below dir, since a
// sandbox's root would add the size of its template.
func DiskUsage(dir string) (n int64, err error) {
	var device uint64
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, os.ErrNotExist) {
			return nil // removed during the walk
		}
		if err != nil {
			return err
		}
		var st unix.Stat_t
		err = unix.Lstat(path, &st)
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if path == dir {
			device = st.Dev
		}
		if err == nil && d.IsDir() && st.Dev != device {
			return filepath.SkipDir
		}
		n += st.Blocks * 512
		return err
	})
	return n, err
}

// UnlinkedBytes returns the disk space of the deleted files on dir's disk that a process can write.
// The runtime keeps its layers in such files so that none outlives it. A deleted memory image, which
// is read-only, belongs to none of the sandboxes that share it: it only reduces the free space.
func UnlinkedBytes(pid int, dir string) (n int64) {
	fds := fmt.Sprintf("/proc/%d/fd", pid)
	names, err := os.ReadDir(fds)
	if err != nil {
		return 0 // the process has exited
	}
	// A link's path begins at the root of its mount, which may be a bind mount, so devices are compared.
	var disk unix.Stat_t
	if unix.Stat(dir, &disk) != nil {
		return 0
	}
	seen := map[uint64]bool{}
	for _, f := range names {
		path := filepath.Join(fds, f.Name())
		to, err := os.Readlink(path)
		if err != nil || !strings.HasSuffix(to, " (deleted)") {
			continue
		}
		if link, err := f.Info(); err != nil || link.Mode()&0o200 == 0 { // a link has its descriptor's access mode
			continue
		}
		var st unix.Stat_t
		if unix.Stat(path, &st) == nil && st.Dev == disk.Dev && !seen[st.Ino] {
			seen[st.Ino] = true
			n += st.Blocks * 512
		}
	}
	return n
}

// OrDiskFault makes fault.DiskFull or fault.DiskFailed the outermost code of an error that the
// host's disk caused. Only that code reaches the master, which deletes a timed-out sandbox whose
// pauses keep failing with any other.
func OrDiskFault(err error) error {
	switch {
	case fault.Of(err) == fault.DiskFull:
	case errors.Is(err, fault.DiskFull), errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fault.Wrap(fault.DiskFull, err, "data_dir or /run of the host")
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EIO):
		return fault.Wrap(fault.DiskFailed, err, "data_dir or /run of the host")
	}
	return err
}

// Damaged blames a file of a memory image for err, unless the host has only run out of descriptors or memory.
func Damaged(name string, err error) error { return damaged("the memory image is damaged: "+name, err) }

// DamagedFile is Damaged for any other file.
func DamagedFile(path string, err error) error {
	return damaged(filepath.Base(path)+" is damaged", err)
}

func damaged(message string, err error) error {
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM) {
		return err
	}
	return fault.Wrap(fault.MemoryImageDamaged, err, "%s", message)
}
