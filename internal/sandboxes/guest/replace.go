package guest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
	"github.com/paddock-dev/paddock/internal/platform/treetar"
)

const defaultMode = fs.FileMode(0o644)

// fileSpec describes a file to write.
type fileSpec struct {
	fill     func(*os.File) error
	owner    account
	mode     fs.FileMode // for a new file; an existing one keeps its mode
	metadata map[string]string
	// direct, if not nil, writes straight into an existing file when no temporary
	// file can be made beside it, as in /proc. It must write every byte, in order.
	direct func(*os.File) error
}

// writeFile stores c at path, through symbolic links. The data goes to a
// temporary file first, so that a failure leaves what was there before.
func writeFile(path string, c fileSpec) error {
	if strings.HasSuffix(path, "/") {
		return apiErrorf(connect.CodeInvalidArgument, fault.FileIsDirectory, "path '%s' is a directory's name: add the name of a file", path)
	}
	if err := makeDirs(parent(path), c.owner); err != nil {
		return err
	}
	old, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case old.IsDir():
		return apiErrorf(connect.CodeInvalidArgument, fault.FileIsDirectory, "path '%s' is a directory", path)
	case !old.Mode().IsRegular():
		return badInput("path '%s' is not a regular file", path)
	}
	names, err := localfs.LinkChain(path)
	var target string
	var part *os.File
	if err == nil {
		target = names[len(names)-1]
		part, err = os.OpenFile(filepath.Join(filepath.Dir(target), treetar.PartName(old != nil)), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	}
	if err != nil {
		if old == nil || c.direct == nil || exhausted(err) {
			return err
		}
		return overwrite(path, c, os.O_WRONLY|os.O_TRUNC, c.direct)
	}
	defer part.Close()
	renamed := false
	defer func() {
		if !renamed {
			_ = os.Remove(part.Name()) // the result of the write matters more
		}
	}()
	if err := c.fill(part); memoryFull(err) {
		return fileError(path, err) // before the removal frees memory
	} else if err != nil {
		return err
	}
	if old == nil || hasSingleLink(target, old) {
		if err := applyAttrs(part, target, old, c); err != nil {
			return err
		}
		err := os.Rename(part.Name(), target)
		if renamed = err == nil; !errors.Is(err, syscall.EBUSY) && !errors.Is(err, syscall.EXDEV) {
			return err
		}
	}
	// A mount point cannot be replaced, and hard links must keep sharing their file.
	return overwrite(path, c, os.O_RDWR, func(f *os.File) error { return copyOver(f, part) })
}

// exhausted reports whether err is a lack of resources, under which writing in
// place could destroy the old content.
func exhausted(err error) bool {
	var n syscall.Errno
	return errors.As(err, &n) && (n == syscall.ENOSPC || n == syscall.EDQUOT || n == syscall.ENOMEM || n == syscall.EMFILE || n == syscall.ENFILE)
}

// hasSingleLink reports whether path is the only hard link to old.
func hasSingleLink(path string, old fs.FileInfo) bool {
	st, ok := old.Sys().(*syscall.Stat_t)
	if !ok || st.Nlink != 1 {
		return false
	}
	// Another upload may have replaced the file meanwhile, so only its type is checked.
	now, err := os.Lstat(path)
	return err != nil || now.Mode().IsRegular()
}

// applyAttrs sets the owner, mode and extended attributes on part before it replaces target.
func applyAttrs(part *os.File, target string, old fs.FileInfo, c fileSpec) error {
	if old != nil || !c.owner.isGuest() {
		if err := part.Chown(int(c.owner.uid), int(c.owner.gid)); err != nil {
			return err
		}
	}
	if old != nil {
		c.mode = old.Mode().Perm()
		copyAttrs(target, part.Name())
	}
	if err := part.Chmod(c.mode); err != nil {
		return err
	}
	return setMetadata(part.Name(), target, c.metadata)
}

// copyAttrs copies the extended attributes that a write in place would keep,
// as far as the file system allows.
func copyAttrs(from, to string) {
	for _, name := range attrs(from, "") {
		if name == "security.capability" || strings.HasPrefix(name, attrPrefix) {
			continue
		}
		value := make([]byte, maxAttrBytes)
		if n, err := unix.Getxattr(from, name, value); err == nil {
			_ = unix.Setxattr(to, name, value[:n], 0)
		}
	}
}

// overwrite fills the existing file at path in place.
func overwrite(path string, c fileSpec, flags int, fill func(*os.File) error) error {
	f, err := os.OpenFile(path, syscall.O_NONBLOCK|flags, 0)
	if err != nil {
		return err
	}
	if !isVirtualFile(f) {
		err = f.Chown(int(c.owner.uid), int(c.owner.gid))
	}
	if err == nil {
		err = fill(f)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return setMetadata(path, path, c.metadata)
}

// copyOver gives f the content of part. It reserves the space first, so that a
// full disk leaves f as it was. Zeros are written only where f has other data.
func copyOver(f, part *os.File) error {
	size, err := part.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	old, err := f.Stat()
	if err != nil {
		return err
	}
	err = eachDataRun(part, size, func(offset int64, run []byte) error { return reserve(f, offset, int64(len(run))) })
	if err == nil && isSwap(part) {
		err = reserve(f, 0, size)
	}
	if err != nil {
		return errors.Join(err, f.Truncate(old.Size()))
	}
	write := func(offset int64, run []byte) error {
		_, err := f.WriteAt(run, offset)
		return err
	}
	err = eachDataRun(f, min(size, old.Size()), func(offset int64, run []byte) error {
		if _, err := part.ReadAt(run, offset); err != nil {
			return err
		}
		return write(offset, run)
	})
	if err == nil {
		err = eachDataRun(part, size, write)
	}
	if err != nil {
		return err
	}
	return f.Truncate(size)
}
