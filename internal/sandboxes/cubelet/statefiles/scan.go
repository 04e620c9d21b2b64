package statefiles

import (
	"archive/tar"
	"context"
	"hash/crc32"
	"io"
	"os"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
)

const (
	largeMember = 256 << 10 // gets chunks of its own
	minGroup    = 64 << 10  // of smaller members
	groupOdds   = 32        // one name in so many ends a group
)

// scan returns the index of a file.
func scan(ctx context.Context, f io.ReaderAt, archive bool, name func([]byte) chunks.Name) (index chunks.Index, _ error) {
	size, err := f.(io.Seeker).Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	var done int64
	add := func(from, to int64) (err error) {
		index, err = index.AppendHole(from-done).AppendData(ctx, f, from, to, name)
		done = to
		return err
	}
	switch file, onDisk := f.(*os.File); {
	case archive:
		err = eachSection(f, size, add)
	case onDisk:
		err = sparse.EachExtent(file, size, add)
	default:
		err = add(0, size)
	}
	return index.AppendHole(size - done), err
}

// eachSection divides a tar archive at the data of some members. Chunks end at multiples of 4 KiB from
// the start of a section, while members move by 512 bytes. Without sections, one new file would change all
// later chunks. A large member can also share chunks with its copy in the memory image.
func eachSection(f io.ReaderAt, size int64, do func(from, to int64) error) error {
	whole, from := io.NewSectionReader(f, 0, size), int64(0)
	for members := tar.NewReader(whole); ; {
		h, invalid := members.Next()
		if invalid != nil { // or the end: any division is correct
			return do(from, size)
		}
		data, _ := whole.Seek(0, io.SeekCurrent) // cannot fail
		var cuts []int64
		if h.Size >= largeMember {
			cuts = []int64{data, data + h.Size}
		} else if data-from >= minGroup && crc32.ChecksumIEEE([]byte(h.Name))%groupOdds == 0 {
			cuts = []int64{data}
		}
		for _, to := range cuts {
			if from < to && to <= size {
				if err := do(from, to); err != nil {
					return err
				}
				from = to
			}
		}
	}
}
