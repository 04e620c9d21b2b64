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
	tree := merged{l, template}
	added, err := tree.place(ctx, s.Files)
	if err != nil {
		return err
	}
	visited := map[string]bool{}
	visitAdded := func(name string) error {
		if visited[name] {
			return nil
		}
		visited[name] = true
		return visit(added[name].header, bytes.NewReader(added[name].data))
	}
	var lost Losses
	err = Each(s.Layer, func(h *tar.Header, body io.Reader) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if isMarker(h) {
			if path.Base(h.Name) == Opaque || !tree.showsThrough(removedBy(h)) {
				return nil
			}
			h = &tar.Header{Name: removedBy(h), Typeflag: tar.TypeChar}
		}
		if added.covers(h.Name) {
			return nil
		}
		if _, ok := added[h.Name]; ok {
			if l.Kinds[h.Name] == Deleted {
				return nil
			}
			return visitAdded(h.Name) // here, because hard links to it may follow
		}
		if h.Typeflag == tar.TypeDir && l.Hidden[h.Name] {
			setRecord(h, opaqueRecord, "y")
		}
		lost.add(h.PAXRecords[lostRecord], h.Name)
		return visit(h, body)
	})
	lost.Report(s.Log, "a start from saved files")
	for _, name := range added.names() {
		if err == nil {
			err = visitAdded(name)
		}
	}
	return err
}

// showsThrough reports whether the template's name may be visible without a whiteout. gVisor leaves
// one after every rename, and Linux lists those that are in a directory of the upper layer alone.
func (m merged) showsThrough(name string) bool {
	_, err := m.inTemplate(name)
	return !errors.Is(err, fs.ErrNotExist)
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
