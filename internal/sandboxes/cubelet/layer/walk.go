package layer

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/paxattr"
)

// Visitor takes an entry and its body.
type Visitor func(h *tar.Header, body io.Reader) error

// walker reads a tree with all of its metadata. It opens each name relative to its directory, so
// it follows no link and is not bound by PATH_MAX.
type walker struct {
	skip   func(name string, isDir bool) bool // skipping a directory skips its contents
	visit  Visitor
	links  map[uint64]string // the first name of each inode that has several
	buffer []byte
}

const (
	maxXattr = 64 << 10 // Linux's limit for a value, and for the list of names
	// maxPath bounds the open directories and the memory of a walk.
	maxPath = 4 * unix.PathMax
	// userFlags are the flags of chattr(1) that change behavior: S, i, a, d, A and D.
	userFlags = 0x8 | 0x10 | 0x20 | 0x40 | 0x80 | 0x10000
)

var typeflags = map[uint32]byte{
	unix.S_IFREG: tar.TypeReg, unix.S_IFDIR: tar.TypeDir, unix.S_IFLNK: tar.TypeSymlink,
	unix.S_IFCHR: tar.TypeChar, unix.S_IFBLK: tar.TypeBlock, unix.S_IFIFO: tar.TypeFifo, unix.S_IFSOCK: tar.TypeFifo,
}

// walk visits dir and everything in it, parents first.
func walk(ctx context.Context, dir string, skip func(name string, isDir bool) bool, visit Visitor) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return walker{skip, visit, map[uint64]string{}, make([]byte, maxXattr)}.tree(ctx, root, "")
}

// PathIn returns a short path to base in an open directory.
func PathIn(dir *os.File, base string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), base)
}

func (w walker) tree(ctx context.Context, parent *os.File, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	at := PathIn(parent, path.Base(name))
	enter, err := w.entry(parent, at, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a running sandbox may have removed it
		return fmt.Errorf("%.200q: %w", "/"+name, err)
	}
	if !enter {
		return nil
	}
	dir, err := os.OpenFile(at, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	children, err := dir.Readdirnames(-1)
	for i := 0; i < len(children) && err == nil; i++ {
		err = w.tree(ctx, dir, path.Join(name, children[i]))
	}
	return err
}

// entry visits one file, and reports whether it is a directory to enter.
func (w walker) entry(parent *os.File, at, name string) (enter bool, err error) {
	var st unix.Stat_t
	if err := unix.Fstatat(int(parent.Fd()), path.Base(name), &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return false, err
	}
	kind := st.Mode & unix.S_IFMT
	if w.skip(name, kind == unix.S_IFDIR) {
		return false, nil
	}
	if len(name) > maxPath {
		return false, fmt.Errorf("the path is longer than %d bytes", maxPath)
	}
	h := &tar.Header{
		Name: name, Typeflag: typeflags[kind], Mode: int64(st.Mode & 0o7777), Uid: int(st.Uid), Gid: int(st.Gid),
		ModTime: time.Unix(st.Mtim.Sec, 0), Format: tar.FormatPAX,
	}
	var body io.Reader = strings.NewReader("")
	if first, ok := w.links[st.Ino]; ok {
		h.Typeflag, h.Linkname = tar.TypeLink, first
		return false, w.visit(h, body)
	}
	h.ModTime, h.AccessTime = time.Unix(st.Mtim.Unix()), time.Unix(st.Atim.Unix())
	list := func() (int, error) { return unix.Llistxattr(at, nil) }
	switch kind {
	case unix.S_IFLNK:
		h.Linkname, err = os.Readlink(at)
	case unix.S_IFSOCK:
		setRecord(h, socketRecord, "y")
	case unix.S_IFCHR, unix.S_IFBLK:
		h.Devmajor, h.Devminor = int64(unix.Major(st.Rdev)), int64(unix.Minor(st.Rdev))
	case unix.S_IFREG, unix.S_IFDIR:
		var fd int
		if fd, err = unix.Openat(int(parent.Fd()), path.Base(name), unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err != nil {
			return false, err
		}
		f := os.NewFile(uintptr(fd), at)
		list = func() (int, error) { return unix.Flistxattr(fd, nil) }
		defer f.Close()
		if flags, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS); err == nil && flags&userFlags != 0 {
			setRecord(h, lostRecord, "chattr flags")
		}
		if kind == unix.S_IFREG {
			h.Size = st.Size
			body, err = fileBody(h, f)
		}
	}
	if size, listErr := list(); size != 0 || listErr != nil { // asking for the size spares the kernel a large buffer
		err = errors.Join(err, w.readXattrs(h, at))
	}
	if err != nil {
		return false, err
	}
	if st.Nlink > 1 && kind != unix.S_IFDIR {
		w.links[st.Ino] = name
	}
	return kind == unix.S_IFDIR, w.visit(h, body)
}

func (w walker) readXattrs(h *tar.Header, at string) error {
	n, err := unix.Llistxattr(at, w.buffer)
	if n == 0 || errors.Is(err, unix.ENOTSUP) {
		return nil
	}
	if err != nil {
		return err
	}
	for name := range strings.SplitSeq(string(w.buffer[:n-1]), "\x00") {
		n, err := unix.Lgetxattr(at, name, w.buffer)
		if err != nil {
			return fmt.Errorf("attribute %q: %w", name, err)
		}
		key, record := paxattr.Encode(name, w.buffer[:n])
		setRecord(h, key, record)
	}
	return nil
}
