package artifact

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// ManifestVersion changes when a field changes its meaning.
	ManifestVersion = 1
	// ManifestType is the media type of a manifest. Error responses never have it.
	ManifestType = "application/vnd.paddock.chunks+json"
	// LayoutType is the media type of a chunks.Layout with links. A host asks the route of the manifest for it, if
	// the manifest came with HeaderLayout.
	LayoutType   = "application/vnd.paddock.packs+json"
	HeaderLayout = "X-Paddock-Packs"

	minChunkBytes = 4 << 10
	maxChunkBytes = 16 << 20
	maxChunks     = 1 << 20 // 512 GiB
	zeroRunPrefix = "zeros*"
)

// Manifest lists the chunks of an artifact, so that a host can fetch only those that it lacks. The host
// must verify the assembled data against SHA256, unless it got the manifest's own digest from the source
// that it trusts for the artifact's digest.
type Manifest struct {
	Version    int    `json:"version"`
	SHA256     string `json:"sha256"`
	SizeBytes  int64  `json:"size_bytes"`
	ChunkBytes int64  `json:"chunk_bytes"`
	// Chunks holds the hex SHA-256 of each chunk. The last chunk may be shorter than ChunkBytes. A run of N
	// all-zero chunks is the single entry "zeros*N".
	Chunks []string `json:"chunks"`
}

// Encode returns the manifest's deterministic wire encoding and its hex SHA-256.
func (m Manifest) Encode() (b []byte, sha string, err error) {
	if b, err = json.Marshal(m); err != nil {
		return nil, "", err
	}
	sum := sha256.Sum256(b)
	return b, hex.EncodeToString(sum[:]), nil
}

// Sum is the SHA-256 of a chunk. The zero value stands for an all-zero chunk.
type Sum [32]byte

// Zero reports whether the chunk holds only zeros.
func (s Sum) Zero() bool { return s == Sum{} }

// ReadManifest parses and validates a manifest. It fails with fault.InvalidInput.
func ReadManifest(b []byte) (*Manifest, []Sum, error) {
	var m Manifest
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, nil, fault.Wrap(fault.InvalidInput, err, "chunk manifest")
	}
	if m.Version != ManifestVersion {
		return nil, nil, fault.New(fault.InvalidInput, "chunk manifest: version %d, but this program supports version %d", m.Version, ManifestVersion)
	}
	sums, err := m.Sums()
	return &m, sums, err
}

// Sums returns the sum of each chunk.
func (m *Manifest) Sums() ([]Sum, error) {
	if m.ChunkBytes < minChunkBytes || m.ChunkBytes > maxChunkBytes || m.ChunkBytes%minChunkBytes != 0 || m.SizeBytes <= 0 {
		return nil, fault.New(fault.InvalidInput, "chunk manifest: %d bytes in chunks of %d", m.SizeBytes, m.ChunkBytes)
	}
	want := (m.SizeBytes-1)/m.ChunkBytes + 1
	if want > maxChunks {
		return nil, fault.New(fault.InvalidInput, "chunk manifest: %d chunks; the limit is %d", want, maxChunks)
	}
	var sums []Sum
	for i, entry := range m.Chunks {
		n := int64(1)
		var s Sum
		if count, ok := strings.CutPrefix(entry, zeroRunPrefix); ok {
			var err error
			if n, err = strconv.ParseInt(count, 10, 64); err != nil || n < 1 {
				return nil, fault.New(fault.InvalidInput, "chunk manifest: entry %d is invalid: %.80q", i, entry)
			}
		} else if b, err := hex.DecodeString(entry); err != nil || copy(s[:], b) != len(s) || len(b) != len(s) || s.Zero() {
			return nil, fault.New(fault.InvalidInput, "chunk manifest: entry %d is invalid: %.80q", i, entry)
		}
		if n > want-int64(len(sums)) {
			return nil, fault.New(fault.InvalidInput, "chunk manifest: more than %d chunks", want)
		}
		sums = append(sums, make([]Sum, n)...)
		sums[len(sums)-1] = s
	}
	if int64(len(sums)) != want {
		return nil, fault.New(fault.InvalidInput, "chunk manifest: %d chunks, but %d bytes need %d", len(sums), m.SizeBytes, want)
	}
	return sums, nil
}
