package diskspace

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ID identifies the file system that has path, or would have it if it were created. It is the same for all processes
// and containers of a machine, until that restarts.
func ID(path string) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	var st unix.Statx_t
	for ; ; path = filepath.Dir(path) {
		if err = unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, &st); !errors.Is(err, unix.ENOENT) || path == filepath.Dir(path) {
			break
		}
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	sum := sha256.Sum256(append(boot, deviceOf(st)...))
	return fmt.Sprintf("%x", sum[:10]), nil
}

// deviceOf prefers the mount table, in which the subvolumes of a Btrfs file system have one device.
func deviceOf(st unix.Statx_t) string {
	if st.Mask&unix.STATX_MNT_ID != 0 {
		table, _ := os.ReadFile("/proc/thread-self/mountinfo") // see below
		for line := range strings.Lines(string(table)) {
			if fields := strings.Fields(line); len(fields) > 2 && fields[0] == strconv.FormatUint(st.Mnt_id, 10) {
				return fields[2]
			}
		}
	}
	return fmt.Sprintf("%d:%d", st.Dev_major, st.Dev_minor)
}
