package rootfs

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"math"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/ext4"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

const tarBlock = 512

// Placement records the first block of each file of an image.
type Placement map[fileKey]int64

// fileKey identifies a file that has probably not changed. A wrong guess only costs some sharing.
type fileKey struct {
	name           [8]byte // a hash, which bounds the memory
	size, modified int64
}

func fileKeyOf(name string, size, modified int64) fileKey {
	sum := sha256.Sum256([]byte(name))
	return fileKey{[8]byte(sum[:]), size, modified}
}

// PlacementOf reads the placement of an image's files.
func PlacementOf(ctx context.Context, im *ext4.Image) (Placement, error) {
	p := Placement{}
	return p, im.Walk(ctx, func(name string, s ext4.Stat) error {
		if s.Mode&modeType != modeRegular || s.Size == 0 {
			return nil
		}
		block, err := im.FirstBlock(s)
		if block > 0 {
			p[fileKeyOf(name, s.Size, s.Mtime.Unix())] = block
		}
		return err
	})
}

// Reorder copies the archive of a whole tree, which has no whiteouts and no duplicate names. Directories
// come first, then the files that p knows in its order, then the rest. An image of the result therefore
// has long runs of data in common with p's image, wherever in the tree the changes are.
func (p Placement) Reorder(ctx context.Context, w io.Writer, archive io.ReaderAt, size int64, l Limits) error {
	type entry struct{ rank, start, end int64 }
	var entries []entry
	r, start := tarfile.NewReaderAt(archive, size, l.withDefaults().archive()), int64(0)
	for ctx.Err() == nil {
		e, err := r.Next()
		if err != nil {
			if err != io.EOF { //nolint:errorlint // a wrapped io.EOF is a failure
				entries, start = nil, 0 // copy it unchanged, and let its reader report the cause
			}
			break
		}
		rank := cmp.Or(p[fileKeyOf(e.Name, e.Size, e.ModTime.Unix())], math.MaxInt64)
		if e.Type == tarfile.Directory {
			rank = 0
		}
		end := (r.Offset() + r.Stored() + tarBlock - 1) / tarBlock * tarBlock
		entries, start = append(entries, entry{rank, start, end}), end
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.start, b.start)) })
	out := bufio.NewWriterSize(struct{ io.Writer }{w}, 256<<10)
	for _, e := range append(entries, entry{start: start, end: max(start, size)}) {
		if _, err := out.ReadFrom(ctxio.Reader(ctx, io.NewSectionReader(archive, e.start, e.end-e.start))); err != nil {
			return err
		}
	}
	return cmp.Or(ctx.Err(), out.Flush())
}
