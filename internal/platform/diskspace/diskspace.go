// Package diskspace shares a disk among the roles of a machine. The cubelet publishes the free space
// that its sandboxes may still need, and templates and caches use only the rest.
package diskspace

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// reservedFile, in the cubelet's directory, has a fixed length, so a full disk can overwrite it.
const reservedFile = "reserved"

// honored is the path of the reservedFile that Free reads, if any.
var honored atomic.Pointer[string]

// Honor makes Free, in this whole process, respect the reservation of the cubelet of dataDir, which
// may be another process.
func Honor(dataDir string) { honored.Store(new(filepath.Join(dataDir, "cubelet", reservedFile))) }

// Publish reserves n bytes of the free space on the disk of a cubelet's directory.
func Publish(cubeletDir string, n int64) error {
	f, err := os.OpenFile(filepath.Join(cubeletDir, reservedFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%20d\n", n)
	return errors.Join(err, f.Close())
}

// Reserved returns the bytes that are reserved for sandboxes on the file system of dir.
func Reserved(dir string) int64 {
	file := honored.Load()
	var ours, theirs unix.Stat_t
	if file == nil || unix.Stat(*file, &theirs) != nil || unix.Stat(dir, &ours) != nil || ours.Dev != theirs.Dev {
		return 0
	}
	text, _ := os.ReadFile(*file) // an unreadable file reserves nothing
	n, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n
}

// Available returns the free bytes of the file system of dir, including the reserved ones.
func Available(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, fmt.Errorf("%s: %w", dir, err)
	}
	return int64(s.Bavail) * s.Bsize, nil
}

// Size returns the size of the file system of dir.
func Size(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, fmt.Errorf("%s: %w", dir, err)
	}
	return int64(s.Blocks) * s.Bsize, nil
}

// Free returns the bytes that templates and caches may still write in dir.
func Free(dir string) (int64, error) {
	n, err := Available(dir)
	return max(0, n-Reserved(dir)), err
}

// Check returns an error that matches ENOSPC if need more bytes in dir would take reserved space.
func Check(dir string, need int64) error {
	reserved := Reserved(dir)
	if reserved == 0 {
		return nil
	}
	n, err := Available(dir)
	if err == nil && n-reserved < need {
		err = fmt.Errorf("%d MiB are free, and %d MiB are reserved for sandboxes: %w", n>>20, reserved>>20, unix.ENOSPC)
	}
	return err
}

// Note returns a clause that explains why Free is less than df shows, or "".
func Note(dir string) string {
	if n := Reserved(dir); n > 0 {
		return fmt.Sprintf(" beyond the %d MiB that are reserved for sandboxes", n>>20)
	}
	return ""
}

// IsFull reports whether err is the kernel's error for a full disk or an exceeded disk quota.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }
