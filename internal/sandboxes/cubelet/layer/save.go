package layer

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

const bufferSize = 64 << 10

// ErrTooLarge is the cause when a layer exceeds its limit.
var ErrTooLarge = errors.New("the layer is too large")

// Limit returns a writer that fails with fault.ArchiveRefused and ErrTooLarge beyond limit bytes.
func Limit(out io.Writer, limit int64) io.Writer { return &limitedWriter{out: out, limit: limit} }

// Check verifies a layer that a sandbox has written itself. It must be readable, and not expand beyond limit bytes.
func Check(ctx context.Context, file string, limit int64) error {
	return Each(file, func(h *tar.Header, _ io.Reader) error {
		if limit -= max(0, h.Size); limit < 0 {
			return fault.Wrap(fault.ArchiveRefused, ErrTooLarge, "%.200q", "/"+h.Name)
		}
		return ctx.Err()
	})
}

// limitedWriter fails the write that would exceed limit.
type limitedWriter struct {
	out            io.Writer
	written, limit int64
}

func (w *limitedWriter) Write(p []byte) (int, error) {
	if w.written += int64(len(p)); w.written > w.limit {
		return 0, fault.Wrap(fault.ArchiveRefused, ErrTooLarge, "the changed files take more than %d MiB", w.limit>>20)
	}
	return w.out.Write(p)
}

// FromOverlay turns an archive of an overlay's upper directory into a layer of at most limit bytes.
// A larger one is fault.ArchiveRefused with ErrTooLarge.
func FromOverlay(ctx context.Context, in io.Reader, out io.Writer, limit int64) error {
	return save(out, limit, func(add Visitor) error {
		for r := tar.NewReader(bufio.NewReaderSize(in, bufferSize)); ; {
			h, err := r.Next()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err := errors.Join(err, ctx.Err()); err != nil {
				return fmt.Errorf("archive of the overlay: %w", err)
			}
			if err := add(h, r); err != nil {
				return fmt.Errorf("%.200q: %w", "/"+h.Name, err)
			}
		}
	})
}

// FromDirectory is FromOverlay for an upper directory on this machine. nested lists its directories
// that went through OpenNested.
func FromDirectory(ctx context.Context, dir string, out io.Writer, limit int64, nested ...string) error {
	return save(out, limit, func(add Visitor) error {
		return walk(ctx, dir, func(name string, _ bool) bool { return runtime.IsGenerated(name) }, escapeNested(nested, add))
	})
}

func save(out io.Writer, limit int64, entries func(add Visitor) error) error {
	buffered := bufio.NewWriterSize(out, bufferSize)
	w := tar.NewWriter(Limit(buffered, limit))
	if err := entries(Converter(func(h *tar.Header, body io.Reader) error { return writeEntry(w, h, body) })); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

// Converter returns a Visitor that takes the entries of an overlay's upper directory, and passes those of
// its layer to write.
func Converter(write Visitor) Visitor { return saver{write, map[string]omittedFile{}}.add }

type saver struct {
	write Visitor
	// omitted holds the entries left out of the layer. Hard links to them, such as those from `cp -al
	// /etc`, become copies.
	omitted map[string]omittedFile
}

type omittedFile struct {
	header tar.Header
	body   []byte
}

func isOverlayWhiteout(h *tar.Header) bool {
	return h.Typeflag == tar.TypeChar && h.Devmajor == 0 && h.Devminor == 0
}

func (s saver) add(h *tar.Header, body io.Reader) error {
	opaque := h.PAXRecords[opaqueRecord] == "y"
	normalize(h)
	name := h.Name
	if runtime.IsGenerated(name) {
		return s.hold(h, body)
	}
	if held, ok := s.omitted[h.Linkname]; ok && h.Typeflag == tar.TypeLink {
		h, body = &held.header, bytes.NewReader(held.body)
		h.Name, h.PAXRecords = name, maps.Clone(h.PAXRecords)
	}
	switch {
	case h.Typeflag == tar.TypeLink && runtime.IsGenerated(h.Linkname):
		return fmt.Errorf("it is a hard link to %.200q, which is not saved: replace it with a copy", "/"+h.Linkname)
	case isOverlayWhiteout(h) && reserved(name):
		return s.hold(h, body) // no template has this name, and its marker could read as Opaque
	case isOverlayWhiteout(h):
		h = whiteoutOf(name)
	case reserved(name):
		setRecord(h, literalRecord, "y")
	}
	h.Name = archiveName(h)
	if err := s.write(h, body); err != nil || !opaque || name == "" {
		return err
	}
	return s.write(marker(path.Join(name, Opaque)), nil)
}

// hold records an entry that the layer omits.
func (s saver) hold(h *tar.Header, body io.Reader) error {
	const maxFiles, maxBytes = 8, 1 << 20
	if h.Typeflag == tar.TypeDir || h.Size > maxBytes || len(s.omitted) >= maxFiles {
		return nil
	}
	data, err := io.ReadAll(body)
	s.omitted[h.Name] = omittedFile{*h, data}
	return err
}

func writeEntry(w *tar.Writer, h *tar.Header, body io.Reader) error {
	if err := w.WriteHeader(h); err != nil || h.Size == 0 {
		return err
	}
	_, err := io.CopyN(w, body, h.Size)
	return err
}
