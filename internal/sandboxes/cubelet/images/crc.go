package images

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// localManifest is the manifest of a stored image. The host adds a CRC for each chunk that has matched its
// SHA-256, which finds later damage at a fraction of the cost. It never takes CRCs from elsewhere.
type localManifest struct {
	artifact.Manifest
	CRCs []uint32 `json:"crcs,omitempty"` // absent up to 0.3.0
	// Every chunk was read and found intact at Verified or later, in Unix seconds. That holds only while Stamp
	// matches. Both are absent up to 0.4.0.
	Verified int64  `json:"verified,omitempty"`
	Stamp    uint32 `json:"stamp,omitempty"`
}

// stamp changes if the image is written to, or the manifest is damaged.
func (m *localManifest) stamp(sums []artifact.Sum, modified time.Time) uint32 {
	h := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	for _, sum := range sums {
		_, _ = h.Write(sum[:]) // a hash never fails
	}
	_ = binary.Write(h, binary.BigEndian, m.CRCs)
	_ = binary.Write(h, binary.BigEndian, []int64{m.Verified, modified.UnixNano()})
	return h.Sum32()
}

// chunkCRC also covers the chunk's sum, so that a damaged manifest cannot pass one chunk off as another.
func chunkCRC(sum artifact.Sum, b []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(sum[:], table), table, b)
}
