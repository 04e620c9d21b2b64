package sparse

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// blockBytes is a part of the stored format of checksums.
const blockBytes = 64 << 10

var zeros [blockBytes]byte

// Checksum is the CRC-32C of a file's size, and of the offset and data of each block that is not all zeros. It
// therefore survives a copy that has other holes.
func Checksum(ctx context.Context, path string, size int64) (uint32, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	table, block, at := crc32.MakeTable(crc32.Castagnoli), make([]byte, 8+blockBytes), int64(0)
	sum := crc32.Checksum(binary.BigEndian.AppendUint64(nil, uint64(size)), table)
	err = EachExtent(f, size, func(from, to int64) error {
		for at = max(at, from&^(blockBytes-1)); at < to; at += blockBytes {
			n, err := f.ReadAt(block[8:], at)
			if err := cmp.Or(ctx.Err(), ignore.Error(err, io.EOF)); err != nil {
				return err
			}
			if clear(block[8+n:]); !bytes.Equal(block[8:], zeros[:]) {
				binary.BigEndian.PutUint64(block, uint64(at))
				sum = crc32.Update(sum, table, block)
			}
		}
		return nil
	})
	return sum, err
}
