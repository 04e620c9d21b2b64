package layer

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/paxattr"
)

// A container engine in a sandbox keeps the layers of its own overlays in a nested directory. Their markers
// would read as the sandbox's own, so layers and templates hold them in the form that the patches in
// tools/runsc use: a whiteout is a FIFO with only the sticky bit, and this attribute marks an opaque directory.
const nestedOpaque = "user.paddock.opaque"

const opaqueXattr = overlayXattrs + "opaque"

// escapeNested converts the markers below the nested directories before it calls visit.
func escapeNested(nested []string, visit Visitor) Visitor {
	return func(h *tar.Header, body io.Reader) error {
		switch {
		case !slices.ContainsFunc(nested, func(dir string) bool { return strings.HasPrefix(h.Name, dir+"/") }):
		case isOverlayWhiteout(h):
			h.Typeflag, h.Mode = tar.TypeFifo, unix.S_ISVTX
		case h.PAXRecords[opaqueRecord] == "y":
			delete(h.PAXRecords, opaqueRecord)
			setRecord(h, paxattr.Prefix+nestedOpaque, "y")
		}
		return visit(h, body)
	}
}

// OpenNested gives the markers in dir the form that Linux uses.
func OpenNested(ctx context.Context, dir string) error {
	whiteouts := map[string]bool{}
	return walk(ctx, dir, skipNothing, func(h *tar.Header, _ io.Reader) error {
		switch {
		case h.Typeflag == tar.TypeFifo && h.Mode == unix.S_ISVTX, h.Typeflag == tar.TypeLink && whiteouts[h.Linkname]:
			whiteouts[h.Name] = true
			return withPath(dir, h.Name, func(at string) error { return errors.Join(unix.Unlink(at), unix.Mknod(at, unix.S_IFCHR, 0)) })
		case h.PAXRecords[paxattr.Prefix+nestedOpaque] != "":
			return withPath(dir, h.Name, func(at string) error { return errors.Join(unix.Lremovexattr(at, nestedOpaque), markOpaque(at)) })
		}
		return nil
	})
}

// IsOpaque reports whether a directory of an upper layer hides the template's.
func IsOpaque(dir string) bool {
	n, err := unix.Lgetxattr(dir, opaqueXattr, nil)
	return err == nil && n > 0
}

// CopyOpaque copies a directory of a mounted overlay to a new one, which can replace it in the upper layer.
func CopyOpaque(ctx context.Context, from, to string) error {
	if err := errors.Join(os.Mkdir(to, 0o700), markOpaque(to)); err != nil {
		return err
	}
	return unpack(to, func(visit Visitor) error { return walk(ctx, from, skipNothing, visit) })
}

func markOpaque(dir string) error { return unix.Lsetxattr(dir, opaqueXattr, []byte("y"), 0) }

func skipNothing(string, bool) bool { return false }
