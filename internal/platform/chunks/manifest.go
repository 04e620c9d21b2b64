package chunks

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"sort"

	"github.com/paddock-dev/paddock/internal/fault"
)

// A manifest is the magic, an entry for each chunk, and the CRC-32C of both. An entry is the chunk's
// SHA-256, size and CRC-32C. Numbers are big-endian.
const (
	magic       = "paddock chunks 1"
	entryBytes  = sha256.Size + 4 + 4
	maxManifest = 256 << 20
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) } // the table is cached

// sum is the SHA-256 of a chunk's plain data.
type sum [sha256.Size]byte

func (s sum) key() string {
	text := hex.EncodeToString(s[:])
	return chunksDir + "/" + text[:1] + "/" + text
}

// chunk is a range of a file.
type chunk struct {
	sum    sum // zero for a hole
	offset int64
	size   int64
	crc    uint32

	verified bool // the running Put has read the stored chunk
}

func (c chunk) hole() bool { return c.sum == sum{} }
func (c chunk) end() int64 { return c.offset + c.size }

// manifest lists the chunks of a file, without gaps.
type manifest []chunk

func (m manifest) size() int64 {
	if len(m) == 0 {
		return 0
	}
	return m[len(m)-1].end()
}

// within returns the chunks that overlap a range, and the position of the first.
func (m manifest) within(offset, end int64) (first int, _ manifest) {
	first = sort.Search(len(m), func(i int) bool { return m[i].end() > offset })
	return first, m[first:sort.Search(len(m), func(i int) bool { return m[i].offset >= end })]
}

// distinct returns each chunk once, without holes.
func (m manifest) distinct() (list []chunk) {
	seen := map[sum]bool{}
	for _, c := range m {
		if !c.hole() && !seen[c.sum] {
			list, seen[c.sum] = append(list, c), true
		}
	}
	return list
}

func (m manifest) encode() []byte {
	b := []byte(magic)
	for _, c := range m {
		b = append(b, c.sum[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(c.size))
		b = binary.BigEndian.AppendUint32(b, c.crc)
	}
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

func decodeManifest(b []byte) (m manifest, ok bool) {
	end := len(b) - crc32.Size
	if end < len(magic) || (end-len(magic))%entryBytes != 0 || !bytes.HasPrefix(b, []byte(magic)) || checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil, false
	}
	m = make(manifest, 0, end/entryBytes)
	for entry := range slices.Chunk(b[len(magic):end], entryBytes) {
		numbers := entry[sha256.Size:]
		c := chunk{sum: sum(entry), offset: m.size(), size: int64(binary.BigEndian.Uint32(numbers)), crc: binary.BigEndian.Uint32(numbers[4:])}
		if c.size == 0 || c.size > maxChunk {
			return nil, false
		}
		m = append(m, c)
	}
	return m, true
}

// readSums returns the chunks that a manifest or a draft of either kind uses.
func (s *Store) readSums(ctx context.Context, key string) (sums []byte, _ error) {
	b, err := s.readEncoded(ctx, key)
	if err != nil {
		return nil, err
	}
	sums, ok := decodeSums(b)
	if !ok {
		return nil, s.errManifest(key)
	}
	return sums, nil
}

func decodeSums(b []byte) (sums []byte, _ bool) {
	if names, _, ok := splitSealed(b, sealedMagic); ok {
		return names, true
	}
	if len(familiesOf(b)) > 0 || len(decodePointer(b)) > 0 {
		return nil, true
	}
	m, ok := decodeManifest(b)
	for _, c := range m {
		sums = append(sums, c.sum[:]...)
	}
	return sums, ok
}

// KeysOf returns the keys of the loose chunks that a manifest uses, or false if it is damaged.
func KeysOf(encoded []byte) (keys []string, ok bool) {
	sums, ok := decodeSums(encoded)
	for used := range slices.Chunk(sums, len(sum{})) {
		if c := (chunk{sum: sum(used)}); !c.hole() {
			keys = append(keys, c.sum.key())
		}
	}
	return keys, ok
}

func (s *Store) readEncoded(ctx context.Context, key string) ([]byte, error) {
	data, size, err := s.blobs.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer data.Close()
	if size > maxManifest {
		return nil, s.errManifest(key)
	}
	b := make([]byte, size)
	return b, s.readFull(ctx, key, data, b)
}

func (s *Store) errManifest(key string) error {
	return fault.New(s.faults.Corrupt, "manifest %s is damaged", s.blobs.Location(key))
}
