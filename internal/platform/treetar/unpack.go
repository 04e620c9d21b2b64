package treetar

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/inroot"
	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// UnpackOptions configures Unpack.
type UnpackOptions struct {
	Limits Limits
	// MapOwner maps an entry's numeric owner in the archive to its owner on disk. If it is nil, files
	// belong to the current user.
	MapOwner func(uid, gid int) (int, int)
	// ApplyRoot applies the mode, owner and time of the archive's root entry to the target directory.
	ApplyRoot bool
	// KeepDirs preserves the mode and owner of existing directories.
	KeepDirs bool
	// KeepKinds refuses a directory in place of an existing file, and a file in place of an existing directory.
	KeepKinds bool
	// DropSpecialBits clears the setuid, setgid and sticky bits, and gives the target directory no
	// permission that it lacked.
	DropSpecialBits bool
	// SystemRoot says that the target is the / of a sandbox. Its own links to directories, such as /lib,
	// are then followed and kept, because replacing one by a directory would hide the system's files.
	SystemRoot bool
	// Container, if not nil, applies Docker's rules. The root must then be the container's /.
	Container *ContainerRules
	// Guard, if not nil, checks where the archive's symbolic links lead.
	Guard *LinkGuard
	// OnHoles, if not nil, is called for each complete file in which blocks of zeros have become holes.
	OnHoles func(*os.File) error
}

type unpacker struct {
	root    *os.Root
	o       UnpackOptions
	budget  budget
	checked map[string]bool        // directories that are known to have no link in their path
	created map[string]bool        // directories that Unpack has made
	dirs    map[string]*tar.Header // the last entry of each directory
	order   []string               // the keys of dirs, in archive order
	held    map[string]*tar.Header // the symbolic links that wait for the end of the archive, with a Guard
}

// Unpack extracts a tar archive into root. An entry replaces an existing file, symbolic link or empty
// directory of the same name; other files stay. No link is followed, so an entry below one is refused.
// Directories get their modes and times last, so that read-only ones can be filled. Blocks of zeros become holes.
//
// For an invalid archive, Unpack returns fault.ArchiveRefused with the name of the entry. Earlier entries
// remain extracted.
func Unpack(ctx context.Context, root *os.Root, r io.Reader, o UnpackOptions) error {
	u := &unpacker{root: root, o: o, budget: budget{limits: o.Limits}, checked: map[string]bool{}, created: map[string]bool{}, dirs: map[string]*tar.Header{}}
	u.held = map[string]*tar.Header{}
	err := u.entries(ctx, r)
	if err == nil {
		err = u.createLinks(ctx)
	}
	if err != nil {
		if !o.ApplyRoot { // otherwise the caller removes the target, which read-only directories would prevent
			_ = u.finish() // the entry's error matters more
		}
		return err
	}
	return u.finish()
}

func (u *unpacker) entries(ctx context.Context, r io.Reader) error {
	source := &reader{Reader: r}
	archive := tar.NewReader(source)
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			if source.zeros < trailerSize {
				return source.corrupt(io.ErrUnexpectedEOF)
			}
			return nil
		}
		if err != nil {
			return source.corrupt(err)
		}
		content := &reader{Reader: archive}
		// A sparse entry yields its zeros without reading from r, so closing r would not stop it.
		if err := u.entry(h, ctxio.Reader(ctx, content)); err != nil {
			if content.err != nil {
				err = content.corrupt(content.err)
			}
			return err
		}
		source.zeros = 0 // what follows is padding, less than a block, and the next header
	}
}

// trailerSize is the number of zero bytes that end an archive. archive/tar does not detect an archive that
// is truncated between two entries.
const trailerSize = 2 * 512

// reader records read errors, to distinguish them from write errors, and counts trailing zero bytes.
type reader struct {
	io.Reader
	err   error
	zeros int
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	tail := p[max(0, n-trailerSize):n]
	if kept := len(bytes.TrimRight(tail, "\x00")); kept > 0 {
		r.zeros = len(tail) - kept
	} else {
		r.zeros += n
	}
	return n, err
}

func (r *reader) corrupt(err error) error {
	return fault.Wrap(fault.ArchiveRefused, err, "the archive is truncated or corrupt")
}

func (u *unpacker) entry(h *tar.Header, content io.Reader) error {
	if h.Typeflag == tar.TypeXGlobalHeader {
		return nil
	}
	name, err := u.place(h.Name)
	if err != nil || u.o.Container != nil && name == "" && h.Typeflag == tar.TypeDir {
		return err
	}
	if err := u.budget.take(max(0, h.Size)); err != nil {
		return err
	}
	delete(u.held, name) // A later entry replaces an earlier one.
	if err := u.checkKind(name, h.Typeflag == tar.TypeDir); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeDir {
		if _, linked := u.systemLink(name); linked {
			return nil // the directory behind it keeps its owner and mode
		}
		return u.dir(u.physical(name), h)
	}
	if name == "." || name == "" {
		return fault.New(fault.ArchiveRefused, "entry %q: the archive's root must be a directory", h.Name)
	}
	name = u.physical(name)
	if err := u.parents(name, true); err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
		err = u.replace(name, func(at string) error { return u.newFile(at, h, content) })
	case tar.TypeSymlink:
		err = u.linkEntry(name, h)
	case tar.TypeLink:
		err = u.hardLink(name, h)
	default:
		if u.o.Container != nil && slices.Contains([]byte{tar.TypeFifo, tar.TypeChar, tar.TypeBlock}, h.Typeflag) {
			return entryError(name, u.replace(name, func(at string) error { return u.special(at, h) }))
		}
		return fault.New(fault.ArchiveRefused, "entry %q: devices, pipes and unknown file types are not supported", name)
	}
	return entryError(name, err)
}

// checkKind enforces KeepKinds for an entry.
func (u *unpacker) checkKind(name string, isDir bool) error {
	if !u.o.KeepKinds {
		return nil
	}
	if _, linked := u.systemLink(name); linked && isDir {
		return nil
	}
	if info, err := u.root.Lstat(u.physical(name)); err == nil && info.IsDir() != isDir {
		return fault.New(fault.ArchiveRefused, "entry %q: a directory and a file cannot replace each other", name)
	}
	return nil
}

// entryError adds the entry's name to err, and converts an escape from the root to fault.ArchiveRefused.
func entryError(name string, err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok && p.Err != nil && p.Err.Error() == "path escapes from parent" { // os does not export this error
		return fault.New(fault.ArchiveRefused, "entry %q: a symbolic link in its path escapes the target directory", name)
	}
	if err != nil {
		return fmt.Errorf("entry %q: %w", name, err)
	}
	return nil
}

// systemLink returns where name leads, if it is a link to a directory directly under a sandbox's /.
func (u *unpacker) systemLink(name string) (dir string, ok bool) {
	if !u.o.SystemRoot || u.checked[name] || strings.Contains(name, "/") {
		return "", false
	}
	dir, err := inroot.Dir(u.root, name)
	if err != nil || dir == name {
		return "", false
	}
	_, err = u.root.Lstat(dir)
	return dir, err == nil
}

// physical returns name with its first directory resolved, if systemLink allows that.
func (u *unpacker) physical(name string) string {
	if top, rest, ok := strings.Cut(name, "/"); ok {
		if dir, linked := u.systemLink(top); linked {
			return path.Join(dir, rest)
		}
	}
	return name
}

// parents verifies that the parents of name are real directories. If create is set, it makes the missing ones.
func (u *unpacker) parents(name string, create bool) error {
	dir := path.Dir(name)
	if dir == "." || u.checked[dir] {
		return nil
	}
	if err := u.parents(dir, create); err != nil {
		return err
	}
	switch info, err := u.root.Lstat(dir); {
	case u.held[dir] != nil, err == nil && info.Mode()&fs.ModeSymlink != 0:
		return fault.New(fault.ArchiveRefused, "%q is below the symbolic link %q, which is not followed", name, dir)
	case create && errors.Is(err, fs.ErrNotExist):
		if err := u.budget.take(0); err != nil {
			return err
		}
		if err := u.mkdir(dir); err != nil || !u.created[dir] {
			return entryError(dir, err)
		}
		return entryError(dir, errors.Join(u.root.Chmod(dir, 0o755), u.chown(dir, 0, 0)))
	case err != nil:
		return entryError(dir, err)
	case !info.IsDir():
		return fault.New(fault.ArchiveRefused, "%q is below %q, which is not a directory", name, dir)
	}
	u.checked[dir] = true
	return nil
}

// mkdir makes name a directory, in place of a file or link.
func (u *unpacker) mkdir(name string) error {
	err := u.root.Mkdir(name, 0o700)
	if errors.Is(err, fs.ErrExist) {
		if info, err := u.root.Lstat(name); err != nil || info.IsDir() {
			u.checked[name] = err == nil
			return err
		}
		if err = u.root.Remove(name); err == nil {
			err = u.root.Mkdir(name, 0o700)
		}
	}
	u.checked[name], u.created[name] = err == nil, err == nil
	return err
}

func (u *unpacker) dir(name string, h *tar.Header) error {
	if name == "." && !u.o.ApplyRoot {
		return nil
	}
	if name == "." {
		u.created[name] = true
	} else if !u.checked[name] {
		if err := u.parents(name, true); err != nil {
			return err
		}
		if err := u.mkdir(name); err != nil {
			return entryError(name, err)
		}
		u.unlock(name)
	}
	if u.dirs[name] == nil {
		u.order = append(u.order, name)
	}
	u.dirs[name] = h
	return nil
}

// unlock lets the owner fill an existing read-only directory, such as one from an earlier copy of the same
// tree. The directory gets the entry's mode in the end.
func (u *unpacker) unlock(name string) {
	if u.created[name] || u.o.KeepDirs {
		return
	}
	if info, err := u.root.Lstat(name); err == nil && info.Mode()&0o700 != 0o700 {
		_ = u.root.Chmod(name, info.Mode()|0o700) // If this fails, an entry in the directory reports why.
	}
}

// replace puts what create makes at name. An existing file, link or empty directory stays until that is
// complete. create must leave nothing if it fails.
func (u *unpacker) replace(name string, create func(at string) error) error {
	old, err := u.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return create(name)
	}
	if err != nil {
		return err
	}
	part := path.Join(path.Dir(name), PartName(!old.IsDir()))
	if err := create(part); err != nil {
		return err
	}
	if old.IsDir() {
		clear(u.checked) // a file system that ignores case has other names for it
		if u.o.Container != nil {
			err = u.root.RemoveAll(name)
		} else if err = u.root.Remove(name); errors.Is(err, fs.ErrExist) {
			err = fault.New(fault.ArchiveRefused, "it would replace a non-empty directory of the target; remove that one first")
		}
	}
	if err == nil {
		err = u.root.Rename(part, name)
	}
	if err != nil {
		return errors.Join(err, u.root.Remove(part))
	}
	return nil
}

// newFile creates a file that must not exist, and removes it on failure.
func (u *unpacker) newFile(name string, h *tar.Header, content io.Reader) error {
	f, err := u.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	sparse := &localfs.SparseWriter{File: f}
	if _, err = io.Copy(sparse, content); err == nil {
		err = sparse.Finish()
	}
	if err == nil && sparse.Skipped() && u.o.OnHoles != nil {
		err = u.o.OnHoles(f)
	}
	if err == nil && u.o.MapOwner != nil {
		err = f.Chown(u.o.MapOwner(h.Uid, h.Gid))
	}
	if err == nil {
		err = f.Chmod(u.mode(h)) // after chown, which clears setuid
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = u.touch(name, h)
	}
	if err != nil {
		return errors.Join(err, u.root.Remove(name))
	}
	return nil
}

// linkEntry creates a symbolic link, or holds it back for the guard.
func (u *unpacker) linkEntry(name string, h *tar.Header) error {
	if h.Linkname == "" || len(h.Linkname) > maxNameBytes {
		return fault.New(fault.ArchiveRefused, "entry %q: the link target is empty or too long", name)
	}
	if u.o.Guard != nil {
		u.held[name] = h
		return nil
	}
	return u.symlink(name, h)
}

func (u *unpacker) symlink(name string, h *tar.Header) error {
	return u.replace(name, func(at string) error {
		if err := u.root.Symlink(h.Linkname, at); err != nil {
			return err
		}
		if err := u.chown(at, h.Uid, h.Gid); err != nil {
			return errors.Join(err, u.root.Remove(at))
		}
		if h.ModTime.Unix() != 0 {
			touchLink(u.root, at, h.ModTime)
		}
		return nil
	})
}

func (u *unpacker) hardLink(name string, h *tar.Header) error {
	target, err := u.place(h.Linkname)
	if err != nil {
		return err
	}
	if link := u.held[target]; link != nil {
		u.held[name] = link
		return nil
	}
	var info fs.FileInfo
	target = u.physical(target)
	if err = u.parents(target, false); err == nil {
		info, err = u.root.Lstat(target)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() || target == name:
		return fault.New(fault.ArchiveRefused, "entry %q: hard link target %q is not a file in the tree", name, target)
	case err != nil:
		return err
	case u.o.Guard != nil && info.Mode()&fs.ModeSymlink != 0: // In another directory, the link would lead elsewhere.
		return fault.New(fault.ArchiveRefused, "entry %q: hard link target %q is a symbolic link that is not from this archive", name, target)
	}
	if old, err := u.root.Lstat(name); err == nil && os.SameFile(old, info) {
		return nil // a rename would keep both names
	}
	return u.replace(name, func(at string) error { return u.root.Link(target, at) })
}

// finish sets the modes and times of directories, children first.
func (u *unpacker) finish() error {
	for _, name := range slices.Backward(u.order) {
		if u.o.KeepDirs && !u.created[name] {
			continue
		}
		info, err := u.root.Lstat(name)
		if err != nil || !info.IsDir() {
			continue // a later entry replaced it
		}
		h := u.dirs[name]
		mode := u.mode(h)
		if name == "." && u.o.DropSpecialBits { // a copy of /tmp would be open to everyone
			mode &= info.Mode().Perm()
		}
		if err := errors.Join(u.chown(name, h.Uid, h.Gid), u.root.Chmod(name, mode), u.touch(name, h)); err != nil {
			return entryError(name, err)
		}
	}
	return nil
}

func (u *unpacker) chown(name string, uid, gid int) error {
	if u.o.MapOwner == nil {
		return nil
	}
	uid, gid = u.o.MapOwner(uid, gid)
	return u.root.Lchown(name, uid, gid)
}

func (u *unpacker) touch(name string, h *tar.Header) error {
	if h.ModTime.Unix() == 0 {
		return nil // the entry has no time
	}
	return u.root.Chtimes(name, time.Time{}, h.ModTime)
}

func (u *unpacker) mode(h *tar.Header) fs.FileMode {
	m := h.FileInfo().Mode()
	if u.o.DropSpecialBits {
		return m.Perm()
	}
	return m & (fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky)
}
