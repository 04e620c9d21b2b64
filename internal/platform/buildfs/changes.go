package buildfs

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/paxattr"
)

const whiteout = ".wh."

// WriteChanges writes what has changed since Prepare as an OCI layer.
func (r *Root) WriteChanges(w io.Writer) error {
	before := r.baseline
	if r.stale {
		return errors.New("no command has run")
	}
	written, err := r.writes.drain()
	if err != nil {
		return err
	}
	r.findEtc() // the command may have moved it
	if err := r.rescan(); err != nil {
		return err
	}
	out := layerWriter{root: r, tar: tar.NewWriter(w), links: map[[2]uint64]string{}, buffer: make([]byte, copyBuffer), suspect: map[uint64]bool{}, suspectAll: written.overflow}
	for name := range written.names {
		n := r.baseline
		for part := range strings.SplitSeq(name, "/") {
			n = n.child(part)
		}
		if n != nil && n.status != nil {
			out.suspect[n.ino] = true
		}
	}
	out.suspectLinks(before, r.baseline)
	if err := out.compare("", before, r.baseline); err != nil {
		return err
	}
	return out.tar.Close()
}

// Omitted describes the sockets and devices that the last WriteChanges left out, or returns "".
func (r *Root) Omitted() string {
	if len(r.omitted) == 0 {
		return ""
	}
	return fmt.Sprintf("sockets and devices (%d, such as %+.100q)", len(r.omitted), "/"+slices.Min(r.omitted))
}

// suspectLinks marks the files that have gained a name, so that the layer links all of their names.
// Under gVisor, a new link does not update a file's times.
func (w layerWriter) suspectLinks(before, after *node) {
	for entry, n := range after.children {
		switch old := before.child(entry); {
		case n.status == nil:
		case n.kind() == unix.S_IFDIR:
			w.suspectLinks(old, n)
		case n.linked && !n.sameAs(old):
			w.suspect[n.ino] = true
		}
	}
}

// compare writes the differences between two versions of a directory. before may be nil.
func (w layerWriter) compare(dir string, before, after *node) error {
	if before != nil {
		for _, entry := range slices.Sorted(maps.Keys(before.children)) {
			if after.children[entry] != nil || w.root.linked[path.Join(dir, entry)] {
				continue
			}
			w.root.changed(path.Join(dir, entry), false)
			if err := w.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: path.Join(dir, whiteout+entry)}); err != nil {
				return err
			}
		}
	}
	for _, entry := range slices.Sorted(maps.Keys(after.children)) {
		name, old, n := path.Join(dir, entry), before.child(entry), after.children[entry]
		if n.status == nil {
			continue
		}
		if !n.sameAs(old) || w.suspect[n.ino] || w.suspectAll {
			w.root.changed(name, n.kind() == unix.S_IFDIR)
			if err := w.add(name, n.status); err != nil {
				return fmt.Errorf("/%s: %w", name, err)
			}
		}
		if n.kind() == unix.S_IFDIR {
			if err := w.compare(name, old, n); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Root) changed(name string, isDir bool) {
	if r.OnChange != nil {
		r.OnChange(name, isDir)
	}
}

type layerWriter struct {
	root   *Root
	tar    *tar.Writer
	links  map[[2]uint64]string // the first name of each file that has several
	buffer []byte

	suspect    map[uint64]bool // files that may have been written, by inode, so that hard links count too
	suspectAll bool
}

func (w layerWriter) add(name string, s *status) (err error) {
	if strings.HasPrefix(path.Base(name), whiteout) {
		return errors.New("names with the prefix " + whiteout + " mark deletions, so an image cannot contain them")
	}
	at := w.root.path(name)
	h := &tar.Header{Name: name, Mode: int64(s.mode & 0o7777), Uid: int(s.uid), Gid: int(s.gid), ModTime: time.Unix(s.mtime.Sec, 0)}
	if w.root.exact {
		h.ModTime, h.Format = time.Unix(s.mtime.Unix()), tar.FormatPAX
	}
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
		h.Typeflag, h.PAXRecords = tar.TypeFifo, w.xattrs(at)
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
			key, record := paxattr.Encode(name, w.buffer[:n])
			records[key] = record
		}
	}
	return records
}
