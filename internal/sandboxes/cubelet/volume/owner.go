package volume

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Owner is the user and group of a new volume's top directory.
type Owner struct{ UID, GID uint32 }

// OwnerAt returns the owner of the directory target in the file system at root, or root's IDs if there is no such
// directory. It resolves links as a sandbox with that root does.
func OwnerAt(root, target string) (Owner, error) {
	top, err := os.Open(root)
	if err != nil {
		return Owner{}, err
	}
	defer top.Close()
	how := unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	fd, err := unix.Openat2(int(top.Fd()), target, &how)
	for errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) { // any mount or rename on the host interrupts a lookup of ".."
		fd, err = unix.Openat2(int(top.Fd()), target, &how)
	}
	switch {
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP), errors.Is(err, unix.ENAMETOOLONG):
		return Owner{}, nil // the mount creates the directory, or refuses the path
	case err != nil:
		return Owner{}, &os.PathError{Op: "open", Path: target, Err: err}
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	return Owner{UID: st.Uid, GID: st.Gid}, err
}
