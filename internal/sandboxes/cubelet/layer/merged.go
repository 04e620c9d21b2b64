package layer

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"path"

	"github.com/paddock-dev/paddock/internal/platform/inroot"
)

// merged is the tree that a sandbox sees: a layer over its template. It implements inroot.Tree.
type merged struct {
	Layer
	template *os.Root
}

// inTemplate describes the template's name, unless the layer or the template has no directory above it,
// or the layer hides its entries.
func (m merged) inTemplate(name string) (fs.FileInfo, error) {
	info, err := m.template.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for parent := path.Dir(name); parent != "."; parent = path.Dir(parent) {
		if kind, ok := m.Kinds[parent]; ok && kind != tar.TypeDir || m.Hidden[parent] {
			return nil, fs.ErrNotExist
		}
		if above, err := m.template.Lstat(parent); err == nil && !above.IsDir() {
			return nil, fs.ErrNotExist
		}
	}
	return info, err
}

// first returns the name under which the layer describes a file that may have hard links.
func (m merged) first(name string) string {
	if m.Kinds[name] == tar.TypeLink {
		return m.targets[name]
	}
	return name
}

func (m merged) Lstat(name string) (fs.FileInfo, error) {
	switch kind, ok := m.Kinds[m.first(name)]; {
	case !ok:
		return m.inTemplate(name)
	case kind == Deleted:
		return nil, fs.ErrNotExist
	default:
		return (&tar.Header{Name: name, Typeflag: kind}).FileInfo(), nil
	}
}

func (m merged) Readlink(name string) (string, error) {
	if target, ok := m.targets[m.first(name)]; ok {
		return target, nil
	}
	return m.template.Readlink(name)
}

// dir returns where the directory name really is, or would be. It fails for a file or a loop of links.
func (m merged) dir(name string) (string, error) { return inroot.Dir(m, name) }
