package imagebuild

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/passwd"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

// match is a source of a COPY.
type match struct {
	name string // its name in a destination directory
	*node
	inline bool
}

// matchSources finds the sources of a COPY in t, which is called what in errors. A source that is a
// symbolic link is followed within t. As in BuildKit, a wildcard may match nothing.
func matchSources(t *tree, patterns []string, what string) (all []match, err error) {
	for _, pattern := range patterns {
		names := []string{path.Clean("/" + pattern)}
		_, literal, err := t.resolve(names[0], false)
		if err == nil && literal == nil && strings.ContainsAny(pattern, `*?[`) {
			names, err = t.glob(names[0])
		}
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			_, n, err := t.resolve(name, true)
			if err != nil {
				return nil, err
			}
			if n == nil {
				return nil, errMissing(name[1:], what)
			}
			all = append(all, match{name: path.Base(name), node: n})
		}
	}
	return all, nil
}

func errMissing(name, what string) error {
	return &fault.Error{
		Code: fault.BuildStepFailed, Message: fmt.Sprintf("%.200q is not in %s", name, what),
		Remedy: "correct the source's path; in a build context, also check .dockerignore and that no link leads outside",
	}
}

// glob returns the absolute paths that match an absolute pattern.
func (t *tree) glob(pattern string) ([]string, error) {
	found := []string{"/"}
	for part := range strings.SplitSeq(pattern[1:], "/") {
		var next []string
		for _, dir := range found {
			_, n, err := t.resolve(dir, true)
			if err != nil || n == nil {
				continue
			}
			for _, name := range slices.Sorted(maps.Keys(n.children)) {
				ok, err := path.Match(part, name)
				if err != nil {
					return nil, fault.Wrap(fault.BuildStepFailed, err, "source %.200q", pattern[1:])
				}
				if ok {
					next = append(next, path.Join(dir, name))
				}
			}
			if int64(len(next)) > t.budget.maxEntries { // links can multiply the matches
				return nil, fault.New(fault.ImageEntries, "source %.200q matches more than %d files", pattern[1:], t.budget.maxEntries)
			}
		}
		found = next
	}
	return found, nil
}

// hashSources returns a digest of the names, modes and contents of files from a build context. As
// in Docker, times do not count.
func hashSources(ctx context.Context, sources []match) (string, error) {
	sum, buffer := sha256.New(), make([]byte, bufferSize)
	add := func(f file) error {
		fmt.Fprintf(sum, "%q %d %o %q %d %q\n", f.path, f.Type, f.Mode, f.Linkname, f.Size, f.Xattrs)
		if err := ctx.Err(); err != nil || f.Type != tarfile.Regular {
			return err
		}
		_, err := io.CopyBuffer(sum, f.open(), buffer)
		return err
	}
	for _, m := range sources {
		if m.isDir() { // only its entries are copied
			fmt.Fprintln(sum, "directory")
		} else if err := add(file{m.name, m.inode}); err != nil {
			return "", err
		}
		if err := m.walk("/", add); err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// inlineSources stores the heredocs of a COPY.
func (b *builder) inlineSources(ctx context.Context, list []buildplan.File) (all []match, err error) {
	for _, f := range list {
		out, err := b.spool.create(ctx)
		if err != nil {
			return nil, err
		}
		_, _ = io.WriteString(out, f.Data) // finish reports an error
		if _, err := out.finish(); err != nil {
			return nil, err
		}
		i := newDir(0, 0)
		i.Type, i.Mode, i.Size, i.blob = tarfile.Regular, 0o644, out.size, out.file
		all = append(all, match{name: path.Base("/" + f.Name), node: &node{inode: i}, inline: true})
	}
	return all, nil
}

// copier copies files into a tree.
type copier struct {
	to       *tree
	uid, gid uint32
	chown    bool
	chmod    func(mode uint32, isDir bool) uint32
	copies   map[*inode]*inode // keeps hard links
}

// copyFiles applies a COPY or an ADD to t.
func (b *builder) copyFiles(ctx context.Context, t *tree, op *buildplan.Copy, sources []match) (err error) {
	c := copier{to: t, chown: op.Chown != "" || op.From == nil, chmod: op.ModeFunc(), copies: map[*inode]*inode{}}
	if c.uid, c.gid, err = t.owner(op.Chown); err != nil {
		return err
	}
	dest, existing, err := t.resolve(op.Dest, true)
	if err != nil {
		return err
	}
	intoDir := strings.HasSuffix(op.Dest, "/") || existing != nil && existing.isDir()
	for _, m := range sources {
		c := c
		if op.Unpack && m.Type == tarfile.Regular && !m.inline {
			unpacked, err := b.unpack(ctx, m.inode)
			if err != nil {
				return fmt.Errorf("archive %.200q: %w", m.name, err)
			}
			if unpacked != nil {
				m.node, c.chown = unpacked.root, op.Chown != ""
			}
		}
		switch {
		case m.isDir():
			intoDir, err = true, c.copyEntries(m.node, dest)
		case intoDir:
			err = c.copyNode(m.node, path.Join(dest, m.name))
		case len(sources) > 1:
			err = fault.New(fault.BuildStepFailed, "the destination %.200q must end in a slash, because there are %d sources", op.Dest, len(sources))
		default:
			err = c.copyNode(m.node, dest)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyEntries copies what is in dir to the directory at a resolved path.
func (c copier) copyEntries(dir *node, dest string) error {
	if err := c.makeDirs(dest); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(dir.children)) {
		if err := c.copyNode(dir.children[name], path.Join(dest, name)); err != nil {
			return err
		}
	}
	return nil
}

func (c copier) makeDirs(dir string) error {
	_, err := c.to.makeDirs(dir, c.uid, c.gid)
	return err
}

// copyNode copies n to a path whose directory is resolved. A directory is merged into an existing
// one, even through a link such as /lib -> usr/lib.
func (c copier) copyNode(n *node, dest string) error {
	at, old, err := c.to.resolve(dest, n.isDir())
	switch {
	case err != nil:
		return err
	case strings.Contains("/"+at, "/"+whiteout):
		return fault.New(fault.BuildStepFailed, "%.200q: an image cannot contain a name that begins with %s", "/"+at, whiteout)
	case old != nil && old.isDir() && !n.isDir():
		return fault.New(fault.BuildStepFailed, "cannot replace the directory %.200q with a %s", "/"+at, n.Type)
	case old != nil && !old.isDir() && n.isDir():
		return fault.New(fault.BuildStepFailed, "cannot replace the %s %.200q with a directory", old.Type, "/"+at)
	}
	if err := c.makeDirs(path.Dir("/" + at)[1:]); err != nil {
		return err
	}
	if at == dest || old == nil { // the target of a link keeps its owner and mode
		if err := c.to.put(file{at, c.copyOf(n.inode)}); err != nil {
			return err
		}
	}
	if !n.isDir() {
		return nil
	}
	return c.copyEntries(n, at)
}

func (c copier) copyOf(i *inode) *inode {
	if c.copies[i] == nil {
		fresh := *i
		if c.chown {
			fresh.UID, fresh.GID = c.uid, c.gid
		}
		if i.Type != tarfile.Symlink {
			fresh.Mode = c.chmod(i.Mode, i.isDir())
		}
		c.copies[i] = &fresh
	}
	return c.copies[i]
}

// owner resolves the value of --chown. A number without a group is the group too, and a group
// without a user goes with root.
func (t *tree) owner(spec string) (uid, gid uint32, err error) {
	if strings.HasPrefix(spec, ":") {
		spec = strings.TrimSuffix("0"+spec, ":")
	}
	if _, err := strconv.ParseUint(spec, 10, 32); err == nil {
		spec += ":" + spec
	}
	return t.account(spec)
}

// account resolves a user as USER does. An empty one is root.
func (t *tree) account(spec string) (uid, gid uint32, err error) {
	if spec == "" {
		return 0, 0, nil
	}
	a, err := t.accounts().Find(spec)
	if err != nil {
		return 0, 0, fault.Wrap(fault.BuildStepFailed, err, "owner %.200q", spec)
	}
	return a.UID, a.GID, nil
}

func (t *tree) accounts() passwd.Files {
	opener := func(name string) func() (io.ReadCloser, error) {
		return func() (io.ReadCloser, error) {
			if _, n, _ := t.resolve(name, true); n != nil && n.Type == tarfile.Regular {
				return io.NopCloser(n.open()), nil
			}
			return nil, fs.ErrNotExist
		}
	}
	return passwd.Files{Passwd: opener("etc/passwd"), Group: opener("etc/group")}
}

// mkdir applies a WORKDIR to t.
func (t *tree) mkdir(dir string, owner userLine) error {
	at, n, err := t.resolve(dir, true)
	if err != nil || n != nil && n.isDir() {
		return err
	}
	uid, gid, err := t.account(owner.name)
	if err != nil {
		return owner.check(t)
	}
	_, err = t.makeDirs(at, uid, gid)
	return err
}
