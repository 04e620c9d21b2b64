package mirror

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

func conflict(name string) error {
	return fault.New(fault.StateConflict, "both sides have changed %.300q since it was last copied", name)
}

// Receive applies what the other side has sent. It stops at a file that this side has changed too, and leaves that as it is.
// Removals come last, so that a failure never leaves a renamed file under neither of its names.
func (t *Tree) Receive(r io.Reader) error {
	var removals []string
	err := t.each(r, func(h *tar.Header, content io.Reader) error {
		if h.Typeflag != typeAbsent {
			return t.apply(h, content)
		}
		if h.Linkname != "" {
			t.skip(h.Name, h.Linkname)
		}
		switch {
		case t.nodes[h.Name] == nil:
		case h.Name != ".":
			removals = append(removals, h.Name)
		case t.o.Guarded: // As a mount point, the top cannot be removed, so the other side gets it back.
			t.changed[h.Name] = true
		}
		return nil
	})
	for _, name := range removals {
		if err == nil && t.nodes[name] != nil {
			err = t.remove(name)
		}
	}
	return err
}

// Undo takes what the other side has sent, and makes the next Send restore those files. It reports whether there were any.
func (t *Tree) Undo(r io.Reader, reason string) (found bool, _ error) {
	err := t.each(r, func(h *tar.Header, _ io.Reader) error {
		t.skip(h.Name, reason)
		if t.changed[h.Name], found = true, true; len(t.changed) > 2*maxEntries {
			return fault.New(fault.InvalidInput, "the directory has more than %d files", maxEntries)
		}
		return nil
	})
	return found, err
}

// each calls visit for the entries of an archive that belong to the tree.
func (t *Tree) each(r io.Reader, visit func(*tar.Header, io.Reader) error) error {
	for in := tar.NewReader(r); ; {
		h, err := in.Next()
		if err == io.EOF { //nolint:errorlint // a lost connection may wrap it, and must not pass for the end
			return nil
		}
		if err == nil {
			err = t.check(h)
		}
		if err == nil && !slices.ContainsFunc(t.o.Ignore, func(other string) bool { return strings.HasPrefix(h.Name+"/", other+"/") }) {
			err = visit(h, in)
		}
		if err != nil {
			return err
		}
	}
}

// check refuses what no Tree sends.
func (t *Tree) check(h *tar.Header) error {
	top, isFile := h.Name == ".", t.file != ""
	valid := h.Name == path.Clean(h.Name) && filepath.IsLocal(h.Name) && filepath.ToSlash(h.Name) == h.Name && strings.Count(h.Name, "/") <= maxDepth && (top || !isFile)
	switch h.Typeflag {
	case typeAbsent:
	case tar.TypeDir:
		valid = valid && !isFile
	case tar.TypeReg:
		valid = valid && top == isFile
	case tar.TypeSymlink:
		valid = valid && !top && staysInside(h.Name, h.Linkname)
	default:
		valid = false
	}
	for key := range h.PAXRecords { // A sparse entry could be far larger than its archive.
		valid = valid && !strings.HasPrefix(key, "GNU.sparse.")
	}
	if !valid {
		return fault.New(fault.ArchiveRefused, "the other side has sent the unexpected entry %.300q", h.Name)
	}
	return nil
}

func (t *Tree) apply(h *tar.Header, content io.Reader) error {
	name, old := h.Name, t.nodes[h.Name]
	if reason := t.guard(h); reason != "" {
		t.skip(name, reason)
		return nil
	}
	if err := t.checkParent(name); err != nil {
		return err
	}
	now, err := t.root.Lstat(t.local(name))
	switch {
	case err != nil && !isMissing(err):
		return err
	case err == nil && now.IsDir() && h.Typeflag == tar.TypeDir:
		return t.putDir(h)
	case t.o.Follower || old == nil && (err != nil || t.file != ""):
	case old == nil || err != nil || !same(old.info, now):
		return conflict(name)
	}
	// A file's other names may be outside the directory.
	if err == nil && now.Mode().IsRegular() && h.Typeflag == tar.TypeReg && (t.file != "" || h.PAXRecords[recordInPlace] != "" && !hasOtherNames(now)) {
		if f, err := t.root.OpenFile(t.local(name), os.O_WRONLY|syscall.O_NONBLOCK, 0); err == nil { // It may be read-only, or a running program.
			return t.putFile(h, content, f, t.local(name))
		}
	}
	if err == nil && (h.Typeflag != tar.TypeReg || now.IsDir()) {
		if err := t.remove(name); err != nil {
			return err
		}
	}
	return t.create(h, content)
}

// guard returns why a guarded tree does not take an entry, or "".
func (t *Tree) guard(h *tar.Header) string {
	if !t.o.Guarded {
		return ""
	}
	for name := h.Name; name != "."; name = path.Dir(name) {
		if n := t.nodes[name]; n != nil && n.skipped != "" {
			return "it would replace a file that is not copied"
		}
	}
	if h.Typeflag != tar.TypeSymlink {
		return ""
	}
	// A later link could complete the way to an exit, so its name alone counts. The user's own links may lead there too.
	_, err := t.root.Stat(path.Join(path.Dir(h.Name), h.Linkname))
	if _, plain := errors.AsType[syscall.Errno](err); err != nil && !plain || slices.ContainsFunc(strings.Split(h.Linkname, "/"), func(part string) bool { return t.exits[part] }) {
		return leadsOutside
	}
	return ""
}

// checkParent verifies that the directories above an entry are those that both sides know, and not links.
func (t *Tree) checkParent(name string) error {
	if name == "." {
		return nil
	}
	dir := path.Dir(name)
	parent := t.nodes[dir]
	if parent == nil || parent.children == nil {
		return conflict(dir)
	}
	if t.o.Follower {
		return t.root.MkdirAll(dir, 0o755)
	}
	if now, err := t.root.Lstat(dir); err != nil || !now.IsDir() {
		return conflict(dir)
	}
	return nil
}

// remove deletes an entry with everything below it, unless this side has changed any of that.
func (t *Tree) remove(name string) error {
	if t.o.Follower {
		t.forget(name, false)
		return t.root.RemoveAll(name)
	}
	n := t.nodes[name]
	if n == nil || t.o.Guarded && n.skipped != "" {
		return nil
	}
	switch now, err := t.root.Lstat(name); {
	case isMissing(err):
		t.forget(name, false)
		return nil
	case err != nil:
		return err
	case !same(n.info, now):
		return conflict(name)
	}
	for child := range n.children {
		if err := t.remove(child); err != nil {
			return err
		}
	}
	if len(n.children) > 0 { // It keeps a guarded file, so the other side gets the directory back.
		t.changed[name] = true
		return nil
	}
	err := t.root.Remove(name)
	if errors.Is(err, fs.ErrExist) { // It has a new entry.
		return conflict(name)
	}
	if err == nil {
		t.forget(name, false)
	}
	return err
}

// create makes an entry. A file replaces an older one only when it is complete.
func (t *Tree) create(h *tar.Header, content io.Reader) error {
	switch h.Typeflag {
	case tar.TypeDir:
		if err := t.root.Mkdir(h.Name, 0o700); err != nil {
			return err
		}
		return t.putDir(h)
	case tar.TypeSymlink:
		if err := t.root.Symlink(h.Linkname, h.Name); err != nil {
			return err
		}
		return t.adopt(h, &node{link: h.Linkname})
	}
	part := path.Join(path.Dir(t.local(h.Name)), ".paddock-"+rand.Text()[:12])
	f, err := t.root.OpenFile(part, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err = t.putFile(h, content, f, part); err != nil {
		_ = t.root.Remove(part) // the first error matters more
	}
	return err
}

// putDir leaves the owner able to use a directory, because later copies need that.
func (t *Tree) putDir(h *tar.Header) error {
	_ = t.root.Chmod(h.Name, h.FileInfo().Mode().Perm()|0o700) // Another user may own it.
	return t.adopt(h, &node{children: map[string]bool{}})
}

// adopt sets the owner of a directory or a link, and remembers it.
func (t *Tree) adopt(h *tar.Header, n *node) (err error) {
	_ = t.root.Lchown(h.Name, h.Uid, h.Gid) // Only root may give a file away.
	if n.info, err = t.root.Lstat(h.Name); err != nil {
		return err
	}
	return t.remember(h.Name, n, false)
}

// putFile writes an entry to f, which has the name at, and closes f. It does not truncate f first, so a log only ever grows.
func (t *Tree) putFile(h *tar.Header, content io.Reader, f *os.File, at string) error {
	_, err := io.Copy(f, content)
	if err == nil {
		err = f.Truncate(h.Size)
	}
	// Only root may give a file away, and only a file's owner may change its mode and time.
	_ = f.Chown(h.Uid, h.Gid)
	_ = f.Chmod(h.FileInfo().Mode().Perm())
	_ = t.root.Chtimes(at, time.Time{}, h.ModTime)
	written, statErr := f.Stat()
	name := t.local(h.Name)
	if err = errors.Join(err, statErr, f.Close()); err == nil && at != name {
		err = t.root.Rename(at, name)
	}
	if statErr != nil || err != nil && at != name {
		return err
	}
	// The rename has changed the file's status. If a program has written to it since, the next scan must find that.
	if now, err := t.root.Lstat(name); err == nil && now.Size() == written.Size() && now.ModTime().Equal(written.ModTime()) {
		written = now
	}
	return errors.Join(err, t.remember(h.Name, &node{info: written}, false))
}
