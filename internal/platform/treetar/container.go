package treetar

import (
	"archive/tar"
	"errors"
	"path"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/inroot"
)

// ContainerRules makes Unpack accept what Docker accepts. A name may be absolute, links in its path are followed as the
// container's own programs would follow them, and a file replaces a directory with all of its entries.
type ContainerRules struct {
	Dir string // the destination, relative to the root
	// MakeNode creates the pipe or the device of an entry, at a name relative to the root.
	MakeNode func(name string, h *tar.Header) error
}

// place returns where an entry's name leads, relative to the root. It returns "" for a container's destination itself.
func (u *unpacker) place(name string) (string, error) {
	if u.o.Container == nil {
		return cleanName(name)
	}
	name, err := cleanName(path.Clean(strings.TrimLeft(name, "/")))
	if err != nil || name == "." {
		return "", err
	}
	dir := path.Join(u.o.Container.Dir, path.Dir(name))
	if !u.checked[dir] {
		if dir, err = inroot.Dir(u.root, dir); err != nil {
			return "", entryError(name, err)
		}
	}
	return path.Join(dir, path.Base(name)), nil
}

func (u *unpacker) special(name string, h *tar.Header) error {
	if err := u.o.Container.MakeNode(name, h); err != nil {
		return err
	}
	if err := errors.Join(u.chown(name, h.Uid, h.Gid), u.root.Chmod(name, u.mode(h))); err != nil {
		return errors.Join(err, u.root.Remove(name))
	}
	return nil
}
