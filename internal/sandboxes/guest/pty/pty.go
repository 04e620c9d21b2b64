// Package pty opens and resizes pseudoterminals.
package pty

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Open opens a pseudoterminal of the given size. ptmx is the caller's end, which supports deadlines,
// and tty is the child's.
func Open(rows, cols uint16) (ptmx *os.File, tty int, err error) {
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, -1, err
	}
	ptmx = os.NewFile(uintptr(fd), "ptmx")
	defer func() {
		if err != nil {
			_ = ptmx.Close() // keep the original error
		}
	}()
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		return ptmx, -1, err
	}
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	if err != nil {
		return ptmx, -1, err
	}
	if err := Resize(ptmx, rows, cols); err != nil {
		return ptmx, -1, err
	}
	tty, err = unix.Open("/dev/pts/"+strconv.FormatUint(uint64(number), 10), unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	return ptmx, tty, err
}

// Resize sets the terminal's size, which sends SIGWINCH to its foreground processes.
func Resize(ptmx *os.File, rows, cols uint16) error {
	raw, err := ptmx.SyscallConn()
	if err != nil {
		return err
	}
	var ioctlErr error
	err = raw.Control(func(fd uintptr) {
		ioctlErr = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: cols})
	})
	if err != nil {
		return err
	}
	return ioctlErr
}
