package vmimage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
)

// An overlay holds a clone's changes to a shared disk, in QEMU's qcow2 format, version 3. Its first clusters
// are the header, the table of reference count blocks, one such block, and the L1 table. That points to L2
// tables, which point to the data.
const (
	refcountTableAt = (iota + 1) * blockBytes
	refcountBlockAt
	l1At

	l2Span     = blockBytes / 8 * blockBytes // the part of the disk that one L2 table describes
	offsetMask = 1<<56 - blockBytes
	zeroFlag   = 1
	copiedFlag = 1 << 63
)

func l1Entries(diskBytes int64) int64 { return (diskBytes + l2Span - 1) / l2Span }

// CreateOverlay creates an overlay without changes. It does not name its backing file.
func CreateOverlay(path, backing string) error {
	return derive(path, backing, func(out, _ *os.File, size int64) error {
		be, header := binary.BigEndian, make([]byte, 104)
		copy(header, "QFI\xfb")
		be.PutUint32(header[4:], 3) // the version
		be.PutUint32(header[20:], blockBits)
		be.PutUint64(header[24:], uint64(size))
		be.PutUint32(header[36:], uint32(l1Entries(size)))
		be.PutUint64(header[40:], l1At)
		be.PutUint64(header[48:], refcountTableAt)
		be.PutUint32(header[56:], 1) // the clusters of that table
		be.PutUint32(header[96:], 4) // counts have 1<<4 bits
		be.PutUint32(header[100:], uint32(len(header)))
		clusters := (l1At + 8*l1Entries(size) + blockBytes - 1) / blockBytes
		for at, data := range map[int64][]byte{
			0: header, refcountTableAt: be.AppendUint64(nil, refcountBlockAt), refcountBlockAt: bytes.Repeat([]byte{0, 1}, int(clusters)),
		} {
			if _, err := out.WriteAt(data, at); err != nil {
				return err
			}
		}
		return out.Truncate(clusters * blockBytes)
	})
}

// Flatten writes the disk that an overlay and its backing file form. It ignores the overlay's header, so that
// can neither name another file nor enlarge the result.
func Flatten(ctx context.Context, to, overlay, backing string) error {
	changes, err := os.Open(overlay)
	if err != nil {
		return err
	}
	defer changes.Close()
	return derive(to, backing, func(out, in *os.File, size int64) error {
		if err := sparse.Copy(ctx, out, in, size); err != nil {
			return err
		}
		block := make([]byte, blockBytes)
		return eachEntry(changes, l1At, l1Entries(size), func(table int64, entry uint64) error {
			return eachEntry(changes, int64(entry&offsetMask), blockBytes/8, func(cluster int64, entry uint64) (err error) {
				at := table*l2Span + cluster*blockBytes
				if at >= size {
					return errors.New("the overlay has data beyond the end of its disk")
				}
				data := block[:min(blockBytes, size-at)]
				if entry&zeroFlag == 0 {
					err = readBlock(changes, data, int64(entry&offsetMask))
				} else if clear(data); unix.Fallocate(int(out.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, blockBytes) == nil {
					return nil
				}
				if err = cmp.Or(err, ctx.Err()); err == nil {
					_, err = out.WriteAt(data, at)
				}
				return err
			})
		})
	})
}

// eachEntry visits the used entries of an L1 or L2 table.
func eachEntry(f *os.File, at, entries int64, visit func(index int64, entry uint64) error) error {
	table := make([]byte, 8*entries)
	if _, err := f.ReadAt(table, at); err != nil {
		return fmt.Errorf("table of the overlay: %w", err)
	}
	for i := range entries {
		switch entry := binary.BigEndian.Uint64(table[8*i:]) &^ copiedFlag; {
		case entry&^(offsetMask|zeroFlag) != 0:
			return fmt.Errorf("the overlay has the invalid entry %#x", entry)
		case entry != 0:
			if err := visit(i, entry); err != nil {
				return err
			}
		}
	}
	return nil
}
