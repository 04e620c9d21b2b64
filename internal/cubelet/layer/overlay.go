package layer

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

// overlayRecords begin those of an overlay's own.
const overlayRecords = "SCHILY.xattr.trusted.overlay."

// opaqueRecord is how an overlay says that nothing of a directory below shows
// through; a removed name is a device without a number.
const opaqueRecord = "SCHILY.xattr.trusted.overlay.opaque"

// ErrTooLarge is the cause when a layer exceeds its limit.
var ErrTooLarge = errors.New("the layer is too large")

// limitedWriter refuses the write that would exceed limit.
type limitedWriter struct {
	out            io.Writer
	written, limit int64
}

func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.written += int64(len(p)); w.written > w.limit {
		return 0, fault.Wrap(fault.ArchiveRefused, ErrTooLarge,
			"the changed files take more than %d MiB; sparse files count at their full size", w.limit>>20)
	}
	return w.out.Write(p)
}

// FromOverlay turns an archive of what an overlay has written into a layer of at
// most limit bytes; a larger one is fault.ArchiveRefused with ErrTooLarge.
func FromOverlay(ctx context.Context, in io.Reader, out io.Writer, limit int64) error {
	r, w := tar.NewReader(in), tar.NewWriter(&limitedWriter{out: out, limit: limit})
	laid := laidFiles{}
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return w.Close()
		}
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("archive of the overlay: %w", err)
		}
		name := Clean(h.Name)
		if name == "" || runtime.Laid(name) {
			if err := laid.hold(h, r); err != nil {
				return fmt.Errorf("entry %s: %w", name, err)
			}
			continue
		}
		var body io.Reader = r
		if target := Clean(h.Linkname); h.Typeflag == tar.TypeLink && runtime.Laid(target) {
			data, ok := laid[target]
			if !ok {
				return fmt.Errorf("%.200q is a hard link to %.200q, which is not saved: replace it with a copy", "/"+name, "/"+target)
			}
			h.Typeflag, h.Linkname, h.Size, body = tar.TypeReg, "", int64(len(data)), bytes.NewReader(data)
		}
		_, hidden := h.PAXRecords[opaqueRecord]
		h.PAXRecords = maps.Clone(h.PAXRecords)
		maps.DeleteFunc(h.PAXRecords, func(key, _ string) bool { return strings.HasPrefix(key, overlayRecords) })
		//lint:ignore SA1019 the reader fills this field too, and the writer would write it
		h.Xattrs = nil //nolint:staticcheck // as above
		h.Name, h.Format = name, tar.FormatPAX
		if reserved(name) {
			setRecord(h, literalRecord)
		}
		switch {
		case h.Typeflag == tar.TypeChar && h.Devmajor == 0 && h.Devminor == 0:
			h = marker(path.Join(path.Dir(name), Whiteout+path.Base(name)))
		case h.Typeflag == tar.TypeDir:
			h.Name += "/"
		case h.Typeflag == tar.TypeLink:
			h.Linkname = Clean(h.Linkname)
		}
		if err := w.WriteHeader(h); err != nil {
			return fmt.Errorf("entry %s: %w", name, err)
		}
		if hidden {
			if err := w.WriteHeader(marker(path.Join(name, Opaque))); err != nil {
				return fmt.Errorf("entry %s: %w", name, err)
			}
		}
		if _, err := io.Copy(w, body); err != nil {
			return fmt.Errorf("entry %s: %w", name, err)
		}
	}
}

// laidFiles holds the contents of files that a layer leaves out. Hard links to them, as `cp -al /etc` makes, become
// copies: no runtime starts from a layer with a link to nothing.
type laidFiles map[string][]byte

func (l laidFiles) hold(h *tar.Header, r io.Reader) (err error) {
	const maxFiles, maxBytes = 8, 1 << 20
	if h.Typeflag == tar.TypeReg && h.Size <= maxBytes && len(l) < maxFiles {
		l[Clean(h.Name)], err = io.ReadAll(r)
	}
	return err
}

func marker(name string) *tar.Header {
	return &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o600, Format: tar.FormatPAX}
}

// over is a layer that is laid over a root.
type over struct{ Layer }

// ToOverlay writes what an overlay is to have written at a sandbox's start: the
// layer of an earlier life, and the files of this one. The archive has an entry
// for the root itself, every name is below that, and none comes twice.
func ToOverlay(out io.Writer, s runtime.Sandbox) error {
	found, err := Look(s.Layer)
	if err != nil {
		return err
	}
	l, w := over{found}, tar.NewWriter(out)
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: 0o755}); err != nil {
		return err
	}
	mine := map[string]bool{}
	for _, f := range s.Files {
		mine[f.Path] = true
	}
	if s.Layer != "" {
		err := Each(s.Layer, func(h *tar.Header, r io.Reader) error { return l.add(w, h, r, mine) })
		if err != nil {
			return err
		}
	}
	for _, f := range s.Files {
		if err := l.put(w, f); err != nil {
			return err
		}
	}
	return w.Close()
}

// add writes one entry of the layer in the overlay's form. What s has itself is
// left to put, but for directories.
func (l over) add(w *tar.Writer, h *tar.Header, r io.Reader, mine map[string]bool) error {
	name := Clean(h.Name)
	base := path.Base(name)
	switch {
	case name == "" || isMarker(h) && base == Opaque:
		return nil
	case isMarker(h):
		name = path.Join(path.Dir(name), base[len(Whiteout):])
		h = &tar.Header{Typeflag: tar.TypeChar, Format: tar.FormatPAX}
	}
	if mine[name] && h.Typeflag != tar.TypeDir {
		return nil
	}
	h.Name = "./" + name
	delete(h.PAXRecords, literalRecord)
	switch h.Typeflag {
	case tar.TypeDir:
		h.Name += "/"
		if l.Hidden[name] {
			setRecord(h, opaqueRecord)
		}
	case tar.TypeLink:
		h.Linkname = "./" + Clean(h.Linkname)
	}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	_, err := io.Copy(w, r)
	return err
}

func setRecord(h *tar.Header, key string) {
	records := maps.Clone(h.PAXRecords)
	if records == nil {
		records = map[string]string{}
	}
	records[key] = "y"
	h.PAXRecords, h.Format = records, tar.FormatPAX
}

// put writes one file of this life. A directory that the layer has stays as it
// is there; one that it removed comes back empty; below what has become no
// directory nothing is put.
func (l over) put(w *tar.Writer, f runtime.File) error {
	for above := path.Dir(f.Path); above != "."; above = path.Dir(above) {
		if kind, ok := l.Kinds[above]; ok && kind != tar.TypeDir && kind != Gone {
			return nil
		}
	}
	h := &tar.Header{Name: "./" + f.Path, Mode: f.Mode, Size: int64(len(f.Data)), Typeflag: tar.TypeReg}
	if f.Dir {
		kind, ok := l.Kinds[f.Path]
		if ok && kind != Gone {
			return nil
		}
		h.Name, h.Typeflag = h.Name+"/", tar.TypeDir
		if ok {
			setRecord(h, opaqueRecord)
		}
	}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	_, err := w.Write(f.Data)
	return err
}
