package layer

import (
	"archive/tar"
	"context"
	"io"
	"maps"
	"path"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// additions are the entries that Paddock adds to an upper directory, by name.
type additions map[string]addition

type addition struct {
	header *tar.Header
	data   []byte
}

// place decides where files go. A directory that is a symbolic link, as /etc is in some images, stays
// one, and its files go where it leads. Directories of the layer are left unchanged.
func (m merged) place(ctx context.Context, files []runtime.File) (additions, error) {
	added, dirs := additions{}, map[string]string{".": "."}
	for _, f := range files {
		parent, usable := dirs[path.Dir(f.Path)]
		name := path.Join(parent, path.Base(f.Path))
		if !usable {
			continue
		}
		if !f.Dir {
			added[name] = addition{&tar.Header{Name: name, Mode: f.Mode, Size: int64(len(f.Data)), Typeflag: tar.TypeReg}, f.Data}
			continue
		}
		dir, err := m.dir(name)
		kind, inLayer := m.Kinds[name]
		switch {
		case err == nil && dir != name:
			if err := m.addDirs(ctx, added, dir, f.Mode); err != nil {
				return nil, err
			}
			dirs[f.Path] = dir
		case !inLayer || kind == Deleted: // this also covers a file or a loop of links in the template
			added[name], dirs[f.Path] = m.newDir(name, f.Mode), name
		case kind == tar.TypeDir:
			dirs[f.Path] = name
		}
	}
	return added, nil
}

// newDir returns an entry for a directory of root's, which is empty if the layer has removed its name.
func (m merged) newDir(name string, mode int64) addition {
	h := &tar.Header{Name: name, Mode: mode, Typeflag: tar.TypeDir}
	if m.Kinds[name] == Deleted {
		setRecord(h, opaqueRecord, "y")
	}
	return addition{header: h}
}

// addDirs adds dir and its parents, unless the layer has them. Those of the template keep their metadata.
// A missing dir gets mode.
func (m merged) addDirs(ctx context.Context, added additions, dir string, mode int64) error {
	for ; dir != "." && m.Kinds[dir] != tar.TypeDir && added[dir].header == nil; dir, mode = path.Dir(dir), 0o755 {
		if _, err := m.Lstat(dir); err != nil {
			added[dir] = m.newDir(dir, mode)
			continue
		}
		f, err := m.template.Open(dir)
		if err != nil {
			return err
		}
		err = walk(ctx, PathIn(f, "."), func(name string, _ bool) bool { return name != "" }, func(h *tar.Header, _ io.Reader) error {
			normalize(h)
			h.Name, added[dir] = dir, addition{header: h}
			return nil
		})
		_ = f.Close() // nothing was written
		if err != nil {
			return err
		}
	}
	return nil
}

// covers reports whether name is below an added file.
func (a additions) covers(name string) bool {
	for parent := path.Dir(name); parent != "."; parent = path.Dir(parent) {
		if h := a[parent].header; h != nil && h.Typeflag != tar.TypeDir {
			return true
		}
	}
	return false
}

// names returns the names, each directory before its entries.
func (a additions) names() []string { return slices.Sorted(maps.Keys(a)) }

// generatedBehindLink returns the layer's copies of the generated files of /etc, if that is a link. A save
// recognizes them only in /etc itself. Those with hard links count as the user's.
func (m merged) generatedBehindLink() map[string]bool {
	found := map[string]bool{}
	if etc, err := m.dir("etc"); err == nil && etc != "etc" {
		for name, kind := range m.Kinds {
			if kind == tar.TypeReg && path.Dir(name) == etc && runtime.IsGenerated("etc/"+path.Base(name)) {
				found[name] = true
			}
		}
		for name, target := range m.targets {
			if m.Kinds[name] == tar.TypeLink {
				delete(found, target)
			}
		}
	}
	return found
}
