package buildfs

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/paxattr"
)

// Staged is what the files of a staged layer do not show. Paths are bytes so that they survive JSON.
type Staged struct {
	Deleted [][]byte
	Parents [][]byte // directories that only hold the layer's entries, and that it does not change
}

// Stage extracts a layer of WriteChanges into the empty directory dir, for Adopt. It follows
// the layer's symbolic links, so the caller must confine an untrusted layer.
func Stage(dir string, layer io.Reader) (s Staged, err error) {
	r, made := &Root{dir: dir}, map[string]bool{".": true}
	err = r.extractLayer(tar.NewReader(layer), make([]byte, copyBuffer), func(h *tar.Header, data io.Reader, buffer []byte) error {
		parent := path.Dir(h.Name)
		if gone, ok := strings.CutPrefix(path.Base(h.Name), whiteout); ok {
			s.Deleted = append(s.Deleted, []byte(path.Join(parent, gone)))
			return nil
		}
		if !made[parent] {
			if err := os.MkdirAll(r.path(parent), 0o700); err != nil {
				return err
			}
		}
		for ; !made[parent]; parent = path.Dir(parent) {
			made[parent], s.Parents = true, append(s.Parents, []byte(parent))
		}
		if h.Typeflag == tar.TypeDir {
			made[h.Name] = true
		}
		return r.extract(h, data, buffer)
	})
	return s, err
}

// Adopt has the effect of Extract for a layer that is staged in dir, on the same file system. It
// moves whole directories where it can. After a failure, Extract can complete the work.
func (r *Root) Adopt(dir string, s Staged) error {
	r.stale = true
	for _, name := range s.Deleted {
		if err := os.RemoveAll(r.path(string(name))); err != nil {
			return err
		}
	}
	a := adoption{root: r, dir: dir, parents: map[string]bool{"": true}, buffer: make([]byte, copyBuffer)}
	for _, name := range s.Parents {
		a.parents[string(name)] = true
	}
	return a.move("", true)
}

type adoption struct {
	root    *Root
	dir     string
	parents map[string]bool
	buffer  []byte
}

func (a adoption) move(name string, isDir bool) error {
	if a.parents[name] {
		return a.moveChildren(name)
	}
	from, to := filepath.Join(a.dir, name), a.root.path(name)
	if existing, err := os.Lstat(to); err != nil || !existing.IsDir() || !isDir {
		if err := os.RemoveAll(to); err != nil {
			return err
		}
		return unix.Rename(from, to)
	}
	var s unix.Stat_t
	if err := errors.Join(unix.Lstat(from, &s), a.moveChildren(name)); err != nil {
		return err
	}
	err := errors.Join(unix.Lchown(to, int(s.Uid), int(s.Gid)), unix.Chmod(to, s.Mode&0o7777))
	for key, record := range (layerWriter{buffer: a.buffer}).xattrs(from) {
		if name, value, ok := paxattr.Decode(key, record); ok {
			_ = unix.Lsetxattr(to, name, []byte(value), 0) // as in extract
		}
	}
	return errors.Join(err, unix.UtimesNano(to, []unix.Timespec{s.Mtim, s.Mtim}))
}

func (a adoption) moveChildren(name string) error {
	entries, err := os.ReadDir(filepath.Join(a.dir, name))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := a.move(path.Join(name, entry.Name()), entry.IsDir()); err != nil {
			return err
		}
	}
	return nil
}
