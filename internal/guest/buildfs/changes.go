package buildfs

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const whiteout = ".wh."

// status is what identifies one version of a file.
type status struct {
	dev, ino       uint64
	size           int64
	mtime, ctime   unix.Timespec
	mode, uid, gid uint32
	linked         bool
}

func (s status) kind() uint32 { return s.mode & unix.S_IFMT }

// listing holds the files of the image. Parents come before their entries in names.
type listing struct {
	names []string
	files map[string]status
}

// list walks the file system, and watches every directory for writes.
func (r *Root) list() (*listing, error) {
	l := &listing{files: map[string]status{}}
	return l, r.listDir(l, "")
}

func (r *Root) listDir(l *listing, dir string) error {
	if err := r.writes.watch(r.path(dir), dir); err != nil {
		return fmt.Errorf("watch /%s: %w", dir, err)
	}
	f, err := os.Open(r.path(dir))
	if err != nil {
		return err
	}
	defer f.Close()
	entries, err := f.Readdirnames(-1)
	if err != nil {
		return err
	}
	slices.Sort(entries)
	fd := int(f.Fd())
	for _, entry := range entries {
		name := path.Join(dir, entry)
		if ofSandbox(name) {
			continue
		}
		var st unix.Stat_t
		if err := unix.Fstatat(fd, entry, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return fmt.Errorf("/%s: %w", name, err)
		}
		s := status{dev: st.Dev, ino: st.Ino, size: st.Size, mtime: st.Mtim, ctime: st.Ctim, mode: st.Mode, uid: st.Uid, gid: st.Gid, linked: st.Nlink > 1}
		if k := s.kind(); k == unix.S_IFSOCK || k == unix.S_IFCHR || k == unix.S_IFBLK {
			continue
		}
		l.names, l.files[name] = append(l.names, name), s
		if s.kind() == unix.S_IFDIR {
			if err := r.listDir(l, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// WriteChanges writes what has changed since Prepare as an OCI layer.
func (r *Root) WriteChanges(w io.Writer) error {
	before := r.baseline
	if before == nil {
		return errors.New("no command has run")
	}
	r.baseline = nil
	written, err := r.writes.drain()
	if err != nil {
		return err
	}
	after, err := r.list()
	if err != nil {
		return err
	}
	suspect := map[uint64]bool{} // by inode, so that hard links count too
	for name := range written.names {
		if s, ok := after.files[name]; ok {
			suspect[s.ino] = true
		}
	}
	out := layerWriter{root: r, tar: tar.NewWriter(w), links: map[[2]uint64]string{}, buffer: make([]byte, copyBuffer)}
	for _, name := range before.names {
		dir, base := path.Split(name)
		_, kept := after.files[name]
		if kept || dir != "" && after.files[dir[:len(dir)-1]].kind() != unix.S_IFDIR {
			continue // an entry for its parent removes it
		}
		if err := out.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: dir + whiteout + base}); err != nil {
			return err
		}
	}
	for _, name := range after.names {
		if s := after.files[name]; s != before.files[name] || suspect[s.ino] || written.overflow {
			if err := out.add(name, s); err != nil {
				return fmt.Errorf("/%s: %w", name, err)
			}
		}
	}
	r.baseline = after
	return out.tar.Close()
}

type layerWriter struct {
	root   *Root
	tar    *tar.Writer
	links  map[[2]uint64]string // the first name of each file that has several
	buffer []byte
}

func (w layerWriter) add(name string, s status) (err error) {
	if strings.HasPrefix(path.Base(name), whiteout) {
		return errors.New("names with the prefix " + whiteout + " mark deletions, so an image cannot contain them")
	}
	at := w.root.path(name)
	h := &tar.Header{Name: name, Mode: int64(s.mode & 0o7777), Uid: int(s.uid), Gid: int(s.gid), ModTime: time.Unix(s.mtime.Sec, 0)}
	if id := [2]uint64{s.dev, s.ino}; s.linked && s.kind() != unix.S_IFDIR {
		if first, ok := w.links[id]; ok {
			h.Typeflag, h.Linkname = tar.TypeLink, first
			return w.tar.WriteHeader(h)
		}
		w.links[id] = name
	}
	switch s.kind() {
	case unix.S_IFDIR:
		h.Typeflag, h.Name, h.PAXRecords = tar.TypeDir, name+"/", w.xattrs(at)
	case unix.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	case unix.S_IFLNK:
		h.Typeflag = tar.TypeSymlink
		if h.Linkname, err = os.Readlink(at); err != nil {
			return err
		}
	default:
		h.Typeflag, h.Size, h.PAXRecords = tar.TypeReg, s.size, w.xattrs(at)
	}
	if err := w.tar.WriteHeader(h); err != nil || h.Size == 0 {
		return err
	}
	f, err := os.Open(at)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyBuffer(w.tar, io.LimitReader(f, h.Size), w.buffer)
	return err
}

// xattrs returns the extended attributes that can be read, as PAX records.
func (w layerWriter) xattrs(at string) map[string]string {
	n, err := unix.Llistxattr(at, w.buffer[:64<<10])
	if err != nil || n == 0 {
		return nil
	}
	records := map[string]string{}
	for name := range strings.SplitSeq(string(w.buffer[:n-1]), "\x00") {
		if n, err := unix.Lgetxattr(at, name, w.buffer[:64<<10]); err == nil {
			records[xattrPrefix+name] = string(w.buffer[:n])
		}
	}
	return records
}
