package treetar

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// PackOptions configures Pack.
type PackOptions struct {
	Limits Limits
	// Owners records the numeric owner of each file. Otherwise entries belong to root.
	Owners bool
	// Exclude, if not nil, selects paths to omit, together with their descendants.
	Exclude func(name string) bool
	// Only, if not empty, names the one entry of the root to pack, in place of the root. It may be of any type.
	Only string
	// Rename, if not empty, is the root's name in the archive. It has no effect with Only.
	Rename string
}

type inode struct{ dev, ino uint64 }

// stat is the metadata that depends on the operating system.
type stat struct {
	mode       int64
	uid, gid   int
	inode      inode
	hardLinked bool
}

type packer struct {
	ctx     context.Context // a packer lasts for one call of Pack
	out     *tar.Writer
	o       PackOptions
	budget  budget
	links   map[inode]string // first name of each hard-linked file
	skipped int
}

// Pack writes the tree at root to w: directories, regular files, symbolic links and hard links, with their
// modes and their modification times in whole seconds. The first entry is the root. Pack skips other file
// types and returns their count.
//
// A file that disappears during the walk is ignored. One that shrinks is an error, because its header has
// already been written.
func Pack(ctx context.Context, w io.Writer, root *os.Root, o PackOptions) (skipped int, err error) {
	out := tar.NewWriter(w)
	p := &packer{ctx: ctx, out: out, o: o, budget: budget{limits: o.Limits}, links: map[inode]string{}}
	first := cmp.Or(o.Only, ".")
	info, err := root.Lstat(first)
	if err == nil {
		err = p.add(root, first, info)
	}
	if err != nil {
		return p.skipped, err
	}
	return p.skipped, out.Close()
}

// add packs an entry of the directory dir. Opening each directory once keeps the cost of a file independent of its depth.
func (p *packer) add(dir *os.Root, name string, info fs.FileInfo) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	// Reject names that Unpack would, allowing for the "./" and "/" that an archive may add. This also
	// bounds the recursion.
	if _, err := cleanName("./" + name + "/"); err != nil {
		return err
	}
	st := statOf(info)
	h := &tar.Header{Name: name, Mode: st.mode, ModTime: info.ModTime().Truncate(time.Second)}
	if p.o.Owners {
		h.Uid, h.Gid = st.uid, st.gid
	}
	switch first, seen := p.links[st.inode]; {
	case info.IsDir():
		return p.addDir(dir, h)
	case seen && st.hardLinked:
		h.Typeflag, h.Linkname = tar.TypeLink, first
		return p.header(h)
	case info.Mode()&fs.ModeSymlink != 0:
		return p.addLink(dir, h, st)
	case info.Mode().IsRegular():
		return p.addFile(dir, h, info, st)
	}
	p.skipped++
	return nil
}

func (p *packer) header(h *tar.Header) error {
	if err := p.budget.take(h.Size); err != nil {
		return err
	}
	if p.o.Rename != "" && p.o.Only == "" {
		h = p.renamed(*h)
	}
	if err := p.out.WriteHeader(h); err != nil {
		return fmt.Errorf("entry %q: %w", h.Name, err)
	}
	return nil
}

// renamed returns a header whose paths start with the root's name.
func (p *packer) renamed(h tar.Header) *tar.Header {
	h.Name = p.o.Rename + "/" + strings.TrimPrefix(h.Name, "./")
	if h.Typeflag == tar.TypeLink {
		h.Linkname = p.o.Rename + "/" + h.Linkname
	}
	return &h
}

func (p *packer) addDir(parent *os.Root, h *tar.Header) error {
	name := h.Name
	dir, err := parent.OpenRoot(path.Base(name))
	if err != nil {
		return ignoreNotExist(err)
	}
	defer dir.Close()
	d, err := dir.Open(".")
	if err != nil {
		return ignoreNotExist(err)
	}
	list, err := d.ReadDir(-1)
	if err = errors.Join(err, d.Close()); err != nil && len(list) == 0 {
		return ignoreNotExist(err)
	}
	h.Typeflag, h.Name = tar.TypeDir, name+"/"
	if err := p.header(h); err != nil {
		return err
	}
	for _, entry := range list {
		child := path.Join(name, entry.Name())
		if p.o.Exclude != nil && p.o.Exclude(child) {
			continue
		}
		info, err := dir.Lstat(entry.Name())
		if err == nil {
			err = p.add(dir, child, info)
		}
		if ignoreNotExist(err) != nil {
			return err
		}
	}
	return nil
}

func (p *packer) addLink(dir *os.Root, h *tar.Header, st stat) (err error) {
	h.Typeflag = tar.TypeSymlink
	if h.Linkname, err = localfs.Readlink(dir, path.Base(h.Name)); err != nil {
		return ignoreNotExist(err)
	}
	if st.hardLinked {
		p.links[st.inode] = h.Name
	}
	return p.header(h)
}

func (p *packer) addFile(dir *os.Root, h *tar.Header, info fs.FileInfo, st stat) error {
	f, err := dir.OpenFile(path.Base(h.Name), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe may have replaced the file
	if err != nil {
		return ignoreNotExist(err)
	}
	defer f.Close()
	opened, err := f.Stat()
	if err != nil || !os.SameFile(info, opened) {
		return err // the file was replaced
	}
	h.Typeflag, h.Size = tar.TypeReg, opened.Size()
	if err := p.header(h); err != nil {
		return err
	}
	if st.hardLinked {
		p.links[st.inode] = h.Name
	}
	if _, err := io.CopyN(p.out, f, h.Size); errors.Is(err, io.EOF) {
		return fault.New(fault.StateConflict, "file %q was truncated while it was being read", h.Name)
	} else if err != nil {
		return fmt.Errorf("file %q: %w", h.Name, err)
	}
	return nil
}

// ignoreNotExist ignores the error for a file that was deleted during the walk.
func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
