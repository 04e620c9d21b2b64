package layer

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// Overlay visits the initial contents of a sandbox's upper directory: s.Layer and s.Files. The root comes
// first, with the name "", and each directory precedes its entries. Metadata that the layer could not hold
// is reported in the sandbox's log.
func Overlay(ctx context.Context, s runtime.Sandbox, visit func(*tar.Header, io.Reader) error) error {
	l, err := Scan(s.Layer)
	if err != nil {
		return err
	}
	template, err := os.OpenRoot(s.RootFS)
	if err != nil {
		return err
	}
	defer template.Close()
	if _, ok := l.Kinds[""]; !ok {
		if err := walk(ctx, s.RootFS, func(name string, _ bool) bool { return name != "" }, func(h *tar.Header, body io.Reader) error {
			normalize(h)
			return visit(h, body)
		}); err != nil {
			return err
		}
	}
	replaced := map[string]runtime.File{}
	for _, f := range s.Files {
		replaced[f.Path] = f
	}
	var lost Losses
	err = Each(s.Layer, func(h *tar.Header, body io.Reader) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if isMarker(h) {
			if path.Base(h.Name) == Opaque || !l.showsThrough(template, removedBy(h)) {
				return nil
			}
			h = &tar.Header{Name: removedBy(h), Typeflag: tar.TypeChar}
		}
		if f, ok := replaced[h.Name]; ok && (!f.Dir || l.Kinds[h.Name] == Deleted) {
			return nil
		}
		if h.Typeflag == tar.TypeDir && l.Hidden[h.Name] {
			setRecord(h, opaqueRecord, "y")
		}
		lost.add(h.PAXRecords[lostRecord], h.Name)
		return visit(h, body)
	})
	lost.Report(s.Log, "a start from saved files")
	for i := 0; i < len(s.Files) && err == nil; i++ {
		err = l.put(s.Files[i], visit)
	}
	return err
}

// showsThrough reports whether the template's name may be visible without a whiteout. gVisor leaves
// one after every rename, and Linux lists those that are in a directory of the upper layer alone.
func (l Layer) showsThrough(template *os.Root, name string) bool {
	_, err := template.Lstat(name)
	return !l.belowHidden(name) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
}

// put visits a file that Paddock adds. A directory in the layer is left unchanged, and one that the layer
// removed is recreated empty. Files below a name that is no longer a directory are skipped.
func (l Layer) put(f runtime.File, visit Visitor) error {
	for parent := path.Dir(f.Path); parent != "."; parent = path.Dir(parent) {
		if kind, ok := l.Kinds[parent]; ok && kind != tar.TypeDir && kind != Deleted {
			return nil
		}
	}
	h := &tar.Header{Name: f.Path, Mode: f.Mode, Size: int64(len(f.Data)), Typeflag: tar.TypeReg}
	if f.Dir {
		kind, ok := l.Kinds[f.Path]
		if ok && kind != Deleted {
			return nil
		}
		if h.Typeflag = tar.TypeDir; ok {
			setRecord(h, opaqueRecord, "y")
		}
	}
	return visit(h, bytes.NewReader(f.Data))
}

// ToGVisor writes Overlay as the archive that gVisor loads. Unless exact is set, the runtime does
// not know this package's records, so holes are filled and sockets are left out.
func ToGVisor(ctx context.Context, out io.Writer, s runtime.Sandbox, exact bool) error {
	buffered := bufio.NewWriterSize(out, bufferSize)
	w, sockets, remaining := tar.NewWriter(buffered), socketNames{}, 2*s.WritableBytes
	var lost Losses
	err := Overlay(ctx, s, func(h *tar.Header, body io.Reader) (err error) {
		if !exact && sockets.has(h) {
			lost.add("sockets", h.Name)
			return nil
		}
		if !exact && isSparse(h) {
			if body, err = fillHoles(h, body); err != nil {
				return err
			}
			if remaining -= h.Size; remaining < 0 {
				return fmt.Errorf("%w without its holes, which only Paddock's runsc can load", ErrTooLarge)
			}
		}
		for _, key := range aclRecords {
			if acl, ok := h.PAXRecords[key]; ok {
				h.PAXRecords[key] = base64.RawStdEncoding.EncodeToString([]byte(acl))
			}
		}
		if h.Name = "./" + strings.TrimPrefix(archiveName(h), "./"); h.Typeflag == tar.TypeLink {
			h.Linkname = "./" + h.Linkname
		}
		return writeEntry(w, h, body)
	})
	if err != nil {
		return err
	}
	lost.Report(s.Log, "this build of gVisor")
	return errors.Join(w.Close(), buffered.Flush())
}

// socketNames recognizes sockets and hard links to them, given all entries in order.
type socketNames map[string]bool

func (s socketNames) has(h *tar.Header) bool {
	if IsSocket(h) {
		s[h.Name] = true
	}
	return s[h.Name] || h.Typeflag == tar.TypeLink && s[h.Linkname]
}
