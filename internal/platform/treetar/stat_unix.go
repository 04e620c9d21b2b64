//go:build unix

package treetar

import (
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func statOf(info fs.FileInfo) stat {
	st := info.Sys().(*syscall.Stat_t)  // info comes from package os
	at := inode{uint64(st.Dev), st.Ino} //nolint:unconvert // Dev is an int32 on macOS
	return stat{mode: int64(st.Mode & 0o7777), uid: int(st.Uid), gid: int(st.Gid), inode: at, hardLinked: st.Nlink > 1}
}

// touchLink sets the times of a symbolic link itself, where the file system can.
func touchLink(root *os.Root, name string, t time.Time) {
	dir, err := root.Open(path.Dir(name))
	if err != nil {
		return
	}
	defer dir.Close()
	if at, err := unix.TimeToTimespec(t); err == nil {
		_ = unix.UtimesNanoAt(int(dir.Fd()), path.Base(name), []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
	}
}
