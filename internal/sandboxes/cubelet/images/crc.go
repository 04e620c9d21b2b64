package images

import (
	"hash/crc32"

	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// localManifest is the manifest of a stored image. The host adds a CRC for each chunk that has matched its
// SHA-256, which finds later damage at a fraction of the cost. It never takes CRCs from elsewhere.
type localManifest struct {
	artifact.Manifest
	CRCs []uint32 `json:"crcs,omitempty"` // absent up to 0.3.0
}

// chunkCRC also covers the chunk's sum, so that a damaged manifest cannot pass one chunk off as another.
func chunkCRC(sum artifact.Sum, b []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum(sum[:], table), table, b)
}
