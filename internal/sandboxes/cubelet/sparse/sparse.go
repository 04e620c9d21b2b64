// Package sparse reads and copies files without filling their holes.
package sparse

import (
	"context"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// minHole bounds the number of extents. A smaller hole counts as data.
const minHole = 64 << 10

// EachExtent calls do for each range of the first size bytes of f that may hold data. It finds all
// ranges first, because reading ahead turns preallocated space into such ranges.
func EachExtent(f *os.File, size int64, do func(from, to int64) error) error {
	var extents [][2]int64
	for to := int64(0); to < size; {
		from, err := f.Seek(to, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) || from >= size {
			break
		}
		if err == nil {
			to, err = f.Seek(from, unix.SEEK_HOLE)
		}
		if err != nil {
			return err
		}
		if last := len(extents) - 1; last >= 0 && from-extents[last][1] < minHole {
			from, extents = extents[last][0], extents[:last]
		}
		extents = append(extents, [2]int64{from, min(to, size)})
	}
	for _, e := range extents {
		if err := do(e[0], e[1]); err != nil {
			return err
		}
	}
	return nil
}

// Copy fills the empty file dst from src, which has that size. They share their blocks if the file
// system can do that.
func Copy(ctx context.Context, dst, src *os.File, size int64) error {
	const step = 64 << 20
	if err := dst.Truncate(size); err != nil {
		return err
	}
	return EachExtent(src, size, func(from, to int64) error {
		_, err := src.Seek(from, io.SeekStart)
		if err == nil {
			_, err = dst.Seek(from, io.SeekStart)
		}
		for ; from < to && err == nil && ctx.Err() == nil; from += step {
			_, err = io.CopyN(dst, src, min(step, to-from)) // with copy_file_range
		}
		return errors.Join(err, ctx.Err())
	})
}
