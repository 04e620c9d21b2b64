package chunks

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math/bits"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// A pack is sealed chunks, one after another. Each keeps its slot number when a collector trims the pack,
// which stores it again without its unused chunks. The key of a pack says which slots it has.
const (
	packBytes = 16 << 20 // before compression
	packSlots = 512
	lanes     = 4 // packs that one transfer reads or writes at once

	refsMagic = "paddock refs 1"
)

// weight is the share of packBytes that a chunk takes.
func (r Ref) weight() int64 { return max(int64(r.Size), packBytes/packSlots) }

// slotSet is a bitmap of the slots of a pack.
type slotSet [packSlots / 8]byte

func (s *slotSet) add(slot int)      { s[slot/8] |= 1 << (slot % 8) }
func (s *slotSet) has(slot int) bool { return s[slot/8]&(1<<(slot%8)) != 0 }

func (s slotSet) union(other slotSet) slotSet {
	for i := range s {
		s[i] |= other[i]
	}
	return s
}

func (s slotSet) count() (n int) {
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return n
}

func (s slotSet) String() string { return hex.EncodeToString(bytes.TrimRight(s[:], "\x00")) }

// table describes what one file uses of a pack.
type table struct {
	pack  string // NAME_N, after the file whose write made it
	keyID string
	// slots has each chunk's size after compression, and the CRC of its sealed form. A slot that the file
	// does not use has no name.
	slots Index
}

func writerOf(pack string) string {
	name, _, _ := strings.Cut(pack, "_")
	return name
}

func (t *table) used() (set slotSet) {
	for i, r := range t.slots {
		if !r.Hole() {
			set.add(i)
		}
	}
	return set
}

func (t *table) size(slot int) int64 { return int64(t.slots[slot].Size) + secrets.Overhead }

// offset returns where a slot begins in a version of the pack.
func (t *table) offset(v version, slot int) (n int64) {
	for i := range slot {
		if v.slots.has(i) {
			n += t.size(i)
		}
	}
	return n
}

// version is a stored pack. There are two only while a collector trims it.
type version struct {
	key   string
	slots slotSet
	size  int64
}

// choose returns the smallest version that has the needed slots and its full size.
func (t *table) choose(versions []version, needed slotSet) (best version, ok bool) {
	for _, v := range versions {
		if v.slots.union(needed) == v.slots && v.size == t.offset(v, len(t.slots)) && (!ok || v.size < best.size) {
			best, ok = v, true
		}
	}
	return best, ok
}

// encodeRefs returns the magic, three fields for each table, and the CRC-32C of all that. It needs no
// seal, because a chunk is bound to its name.
func encodeRefs(tables []*table) []byte {
	b := []byte(refsMagic)
	for _, t := range tables {
		b = appendField(appendField(appendField(b, []byte(t.pack)), []byte(t.keyID)), t.slots.Encode(nil))
	}
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

func decodeRefs(b []byte) (tables []*table, ok bool) {
	for b, ok = unframe(b, refsMagic); ok && len(b) > 0; {
		var pack, keyID, entries []byte
		pack, b, _ = cutField(b) // a failure leaves nothing, so the last cut fails too
		keyID, b, _ = cutField(b)
		entries, b, ok = cutField(b)
		slots, valid := Index(nil).AppendEncoded(entries)
		for _, r := range slots {
			valid = valid && r.Size <= maxChunk
		}
		ok = ok && valid && len(slots) <= packSlots
		tables = append(tables, &table{string(pack), string(keyID), slots})
	}
	return tables, ok
}

// unframe returns what is between a magic and a valid CRC.
func unframe(b []byte, magic string) ([]byte, bool) {
	end := len(b) - crc32.Size
	if end < len(magic) || !bytes.HasPrefix(b, []byte(magic)) || checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil, false
	}
	return b[len(magic):end], true
}

func (s *Store) readRefs(ctx context.Context, key string) ([]*table, error) {
	b, err := s.readEncoded(ctx, key)
	if err != nil {
		return nil, err
	}
	tables, ok := decodeRefs(b)
	if !ok {
		return nil, fault.New(s.faults.Corrupt, "%s is damaged", s.blobs.Location(key))
	}
	return tables, nil
}
