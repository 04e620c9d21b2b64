package mirror

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"syscall"
)

// Changes travel as a tar archive, in which each directory precedes its entries.
const (
	// typeAbsent marks a file that the other side must not have. Its Linkname, if any, says why it is skipped.
	typeAbsent = tar.TypeFifo
	// recordInPlace marks a file that was written without being replaced, so that programs which have it open see the change.
	recordInPlace = "PADDOCK.in_place"
)

// ErrShrunk means that a file became shorter while it was sent. Scan and send again.
var ErrShrunk = errors.New("a file was truncated while it was copied")

// Send writes the changes that have not been acknowledged.
func (t *Tree) Send(w io.Writer) error {
	out := tar.NewWriter(w)
	if t.changed["."] { // Other names may sort before it.
		if err := t.sendEntry(out, "."); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.changed)) {
		if name == "." {
			continue
		}
		if err := t.sendEntry(out, name); err != nil {
			return err
		}
	}
	return out.Close()
}

func (t *Tree) sendEntry(out *tar.Writer, name string) error {
	h, n := &tar.Header{Name: name, Typeflag: typeAbsent, Format: tar.FormatPAX}, t.nodes[name]
	if n == nil {
		return out.WriteHeader(h)
	}
	h.Mode, h.ModTime = int64(n.info.Mode().Perm()), n.info.ModTime()
	h.Uid, h.Gid = owner(n.info)
	switch {
	case n.skipped != "":
		h.Linkname = n.skipped
		t.skip(name, n.skipped)
	case n.children != nil:
		h.Typeflag = tar.TypeDir
	case n.link != "":
		h.Typeflag, h.Linkname = tar.TypeSymlink, n.link
	default:
		return t.sendFile(out, h, n)
	}
	return out.WriteHeader(h)
}

// sendFile leaves out a file that has gone since the scan, because the next scan finds that.
func (t *Tree) sendFile(out *tar.Writer, h *tar.Header, n *node) error {
	f, err := t.root.OpenFile(t.local(h.Name), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe may have replaced it
	switch {
	case errors.Is(err, fs.ErrPermission):
		n.skipped = "it cannot be read"
		return t.sendEntry(out, h.Name)
	case isMissing(err):
		return nil
	case err != nil:
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	if h.Typeflag, h.Size = tar.TypeReg, info.Size(); n.inPlace {
		h.PAXRecords = map[string]string{recordInPlace: "true"}
	}
	if err := out.WriteHeader(h); err != nil {
		return err
	}
	if _, err = io.CopyN(out, f, h.Size); errors.Is(err, io.EOF) {
		return ErrShrunk
	}
	return err
}

func (t *Tree) skip(name, reason string) {
	if t.o.Skipped != nil {
		t.o.Skipped(name, reason)
	}
}
