package layer

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/opendirs"
)

// Flatten merges the layer at file over the directory template and writes the result as a standard archive
// without duplicate names. It omits the names that exclude selects, and returns what an image cannot
// represent. If a file is named like a whiteout, it fails with fault.ArchiveRefused before writing
// anything.
func Flatten(ctx context.Context, w io.Writer, template, file string, exclude func(name string) bool) (lost Losses, err error) {
	l, err := Scan(file)
	if err != nil {
		return nil, err
	}
	base, err := os.OpenRoot(template)
	if err != nil {
		return nil, err
	}
	defer base.Close()
	generated := merged{l, base}.generatedBehindLink()
	for name := range generated {
		delete(l.Kinds, name) // the template's version stays
	}
	for name, kind := range l.Kinds {
		if kind != Deleted && reserved(name) && !exclude(name) {
			return nil, &fault.Error{
				Code:    fault.ArchiveRefused,
				Message: fmt.Sprintf("%.200q: an image cannot contain a name that begins with %s", "/"+name, Whiteout),
				Remedy:  "rename or delete it in the sandbox, and commit again",
			}
		}
	}
	out, sockets := tar.NewWriter(w), socketNames{}
	write := func(h *tar.Header, body io.Reader) error {
		if sockets.has(h) {
			lost.add("sockets", h.Name)
			return nil
		}
		lost.add(h.PAXRecords[lostRecord], h.Name)
		if h.PAXRecords[aclRecords[0]]+h.PAXRecords[aclRecords[1]] != "" {
			lost.add("ACLs in effect under runsc", h.Name)
		}
		delete(h.PAXRecords, lostRecord)
		opendirs.Restore(h)
		if h.Name, h.AccessTime = archiveName(h), (time.Time{}); !isSparse(h) {
			return writeEntry(out, h, body)
		}
		if err := out.Flush(); err != nil {
			return err
		}
		return writeGNUSparse(w, h, body)
	}
	covered := func(name string, isDir bool) bool {
		kind, changed := l.Kinds[name]
		return exclude(name) || l.belowHidden(name) || changed && (kind != tar.TypeDir || !isDir)
	}
	err = walk(ctx, template, covered, func(h *tar.Header, body io.Reader) error {
		if l.Kinds[h.Name] == tar.TypeDir {
			return nil // the layer describes it
		}
		return write(h, body)
	})
	if err != nil {
		return nil, err
	}
	err = Each(file, func(h *tar.Header, body io.Reader) error {
		if err := ctx.Err(); err != nil || isMarker(h) || exclude(h.Name) || generated[h.Name] {
			return err
		}
		return write(h, body)
	})
	if err != nil {
		return nil, err
	}
	return lost, out.Close()
}
