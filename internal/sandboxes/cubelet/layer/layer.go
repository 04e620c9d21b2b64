// Package layer converts a sandbox's copy-on-write changes into a layer, and reads such layers. The format
// is OCI's, with the additions in format.go. Layers are untrusted.
package layer

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
)

// The OCI markers for a deleted name and an opaque directory.
const (
	Whiteout = ".wh."
	Opaque   = ".wh..wh..opq"
)

// isMarker reports whether an entry is a whiteout, opaque or not.
func isMarker(h *tar.Header) bool { return reserved(h.Name) && h.PAXRecords[literalRecord] == "" }

func reserved(name string) bool { return strings.HasPrefix(path.Base(name), Whiteout) }

// Clean converts an archive entry's name to a path relative to the root, which itself is "".
func Clean(name string) string { return path.Clean("/" + name)[1:] }

// Layer is an index of a layer's entries.
type Layer struct {
	Hidden map[string]bool // opaque directories
	Kinds  map[string]byte // tar type flag of each name, or Deleted

	targets map[string]string // of symbolic and hard links
}

// Deleted is the kind of a name that the layer removes. It is not a tar type flag.
const Deleted = '-'

// Scan indexes the layer in file. An empty file name is an empty layer.
func Scan(file string) (l Layer, err error) {
	l = Layer{map[string]bool{}, map[string]byte{}, map[string]string{}}
	err = Each(file, func(h *tar.Header, _ io.Reader) error {
		name := h.Name
		switch base := path.Base(name); {
		case !isMarker(h):
			if l.Kinds[name] = h.Typeflag; h.Linkname != "" {
				l.targets[name] = h.Linkname
			}
		case base == Opaque:
			l.Hidden[path.Dir(name)] = true
		default:
			l.Kinds[removedBy(h)] = Deleted
		}
		return nil
	})
	return l, err
}

// Each visits the normalized entries of a layer in order. An empty file name is an empty layer.
func Each(file string, visit func(*tar.Header, io.Reader) error) error {
	if file == "" {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	removed := map[string]bool{}
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("layer: %w", err)
		}
		normalize(h)
		// An overlay's whiteouts share an inode, so all but the first are stored as hard links.
		switch link := h.Typeflag == tar.TypeLink && removed[h.Linkname]; {
		case link && reserved(h.Name):
			continue // no template has this name
		case link:
			h = whiteoutOf(h.Name)
		case isMarker(h) && path.Base(h.Name) != Opaque:
			if Clean(path.Base(h.Name)[len(Whiteout):]) == "" {
				return fmt.Errorf("layer: %.200q removes no name", h.Name)
			}
			removed[removedBy(h)] = true
		}
		if err := visit(h, r); err != nil {
			return fmt.Errorf("layer: %w", err)
		}
	}
}

// belowHidden reports whether a parent of name hides the template's entries.
func (l Layer) belowHidden(name string) bool {
	for parent := path.Dir(name); parent != "."; parent = path.Dir(parent) {
		if l.Hidden[parent] {
			return true
		}
	}
	return false
}
