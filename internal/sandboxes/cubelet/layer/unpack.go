package layer

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// Unpack fills the empty upper directory with the layer and the files of s. The layer is untrusted:
// no link is followed and no name is replaced. Nothing else may use the directory yet.
func Unpack(ctx context.Context, upper string, s runtime.Sandbox) error {
	return unpack(upper, func(visit Visitor) error { return Overlay(ctx, s, visit) })
}

// Send and Receive are Unpack for a directory on another machine.
func Send(ctx context.Context, out io.Writer, s runtime.Sandbox) error {
	buffered := bufio.NewWriterSize(out, bufferSize)
	w := tar.NewWriter(buffered)
	err := Overlay(ctx, s, func(h *tar.Header, body io.Reader) error {
		h.Name = archiveName(h)
		return writeEntry(w, h, body)
	})
	if err != nil {
		return err
	}
	return errors.Join(w.Close(), buffered.Flush())
}

// Receive fills the empty upper directory with what Send wrote.
func Receive(in io.Reader, upper string) error {
	return unpack(upper, func(visit Visitor) error {
		for r := tar.NewReader(in); ; {
			h, err := r.Next()
			if err != nil {
				return ignore.Error(err, io.EOF)
			}
			h.Name = Clean(h.Name)
			if err := visit(h, r); err != nil {
				return err
			}
		}
	})
}

func unpack(upper string, entries func(Visitor) error) error {
	var dirs []*tar.Header
	err := entries(func(h *tar.Header, body io.Reader) error {
		if h.Typeflag == tar.TypeDir {
			if dirs = append(dirs, h); h.Name == "" {
				return nil
			}
		}
		return withPath(upper, h.Name, func(at string) error { return create(upper, at, h, body) })
	})
	// New entries would change a directory's times and inherit its default ACL.
	for i := 0; i < len(dirs) && err == nil; i++ {
		err = withPath(upper, dirs[i].Name, func(at string) error { return setMetadata(at, dirs[i]) })
	}
	return err
}

// withPath calls do with a short path to a clean name below root. It fails if a parent is a link.
func withPath(root, name string, do func(at string) error) error {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Open(root, flags, 0)
	for parts := strings.Split(name, "/"); len(parts) > 1 && err == nil; parts = parts[1:] {
		parent := fd
		fd, err = unix.Openat(parent, parts[0], flags, 0)
		_ = unix.Close(parent) // nothing was written
	}
	if err == nil {
		dir := os.NewFile(uintptr(fd), name)
		err = errors.Join(do(PathIn(dir, path.Base(name))), dir.Close())
	}
	if err != nil {
		return fmt.Errorf("%.200q: %w", "/"+name, err)
	}
	return nil
}

var nodeTypes = map[byte]uint32{tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK, tar.TypeFifo: unix.S_IFIFO}

func create(upper, at string, h *tar.Header, body io.Reader) (err error) {
	switch h.Typeflag {
	case tar.TypeDir:
		return unix.Mkdir(at, 0o700)
	case tar.TypeLink:
		return withPath(upper, h.Linkname, func(target string) error { return unix.Link(target, at) })
	case tar.TypeSymlink:
		err = unix.Symlink(h.Linkname, at)
	case tar.TypeReg:
		var f *os.File
		if f, err = os.OpenFile(at, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
			err = errors.Join(WriteFile(f, h, body), f.Close())
		}
	default:
		kind, ok := nodeTypes[h.Typeflag]
		if !ok {
			return fmt.Errorf("unknown file type %q", h.Typeflag)
		}
		if IsSocket(h) {
			kind = unix.S_IFSOCK
		}
		err = unix.Mknod(at, kind, int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))) // the mount is nodev
	}
	if err != nil {
		return err
	}
	return setMetadata(at, h)
}

// setMetadata sets the owner first, because that clears setuid bits and capabilities.
func setMetadata(at string, h *tar.Header) error {
	err := unix.Lchown(at, h.Uid, h.Gid)
	for name, value := range Xattrs(h) {
		if err := unix.Lsetxattr(at, name, []byte(value), 0); err != nil {
			return fmt.Errorf("attribute %.255q: %w", name, err)
		}
	}
	if h.Typeflag != tar.TypeSymlink {
		err = errors.Join(err, unix.Chmod(at, uint32(h.Mode&0o7777)))
	}
	times := []unix.Timespec{timespec(h.AccessTime), timespec(h.ModTime)}
	return errors.Join(err, unix.UtimesNanoAt(unix.AT_FDCWD, at, times, unix.AT_SYMLINK_NOFOLLOW))
}

func timespec(t time.Time) unix.Timespec {
	if t.IsZero() {
		return unix.Timespec{Nsec: unix.UTIME_OMIT}
	}
	return unix.Timespec{Sec: t.Unix(), Nsec: int64(t.Nanosecond())}
}
