package chunks

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// A sealed manifest is the magic, a field with the names of its chunks, the ciphertext, and the CRC-32C of
// all that. So a collector needs no key. The ciphertext is bound to the file's name, and holds a field with
// the metadata and then the index. A field begins with its length. A stored chunk is its packed form,
// encrypted and bound to its name. The manifest of a file in packs has its families in place of the names.
const (
	sealedMagic = "paddock sealed 1"
	packedMagic = "paddock sealed 2"
)

// Keys open sealed files. The first one also seals new data.
type Keys []*secrets.Key

// find returns the key with an ID, or from which that of a pack is derived.
func (k Keys) find(id string) *secrets.Key {
	id = strings.TrimSuffix(id, derivedSuffix)
	for _, key := range k {
		if key.ID() == id {
			return key
		}
	}
	return nil
}

// open appends to dst, which must not overlap sealed: a wrong key clears its output.
func (k Keys) open(dst, sealed, binding []byte) ([]byte, bool) {
	for _, key := range k {
		if plain, ok := key.OpenBytes(dst, sealed, binding); ok {
			return plain, true
		}
	}
	return nil, false
}

// chunkTimeout keeps a connection that stalls in the middle of a chunk from holding up a transfer.
const chunkTimeout = 2 * time.Minute

// Sealed is an encrypted file. It is written once, under a name that is never reused.
type Sealed struct {
	Name     string
	Metadata []byte
	Index    Index

	families []string // that have its packs; none if its chunks are loose
}

func (f Sealed) encodePacked(keys Keys, families ...string) []byte {
	return f.encode(keys, packedMagic, []byte(strings.Join(families, "")))
}

func (f Sealed) encode(keys Keys, magic string, public []byte) []byte {
	plain := f.Index.Encode(appendField(nil, f.Metadata))
	b := slices.Grow(appendField([]byte(magic), public), len(plain)+secrets.Overhead+crc32.Size)
	b = keys[0].SealBytes(b, plain, []byte(f.Name+ManifestSuffix))
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

func appendField(b, field []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(field))), field...)
}

func cutField(b []byte) (field, rest []byte, ok bool) {
	if len(b) < 4 || int(binary.BigEndian.Uint32(b)) > len(b)-4 {
		return nil, nil, false
	}
	end := 4 + binary.BigEndian.Uint32(b)
	return b[4:end], b[end:], true
}

func splitSealed(b []byte, magic string) (public, ciphertext []byte, ok bool) {
	b, _ = unframe(b, magic) // a failure leaves no field
	public, ciphertext, ok = cutField(b)
	return public, ciphertext, ok && len(public)%len(Name{}) == 0
}

// familiesOf returns nothing unless a manifest is that of a file in packs, and intact.
func familiesOf(manifest []byte) (families []string) {
	if public, _, ok := splitSealed(manifest, packedMagic); ok {
		for id := range slices.Chunk(public, familyDigits) {
			families = append(families, string(id))
		}
	}
	return families
}

// Source supplies the chunks of a sealed file.
type Source struct {
	// Fetch returns the packed form of a chunk that the store lacks. Calls are concurrent.
	Fetch func(position int) ([]byte, error)
	// Repair reads the chunks that the store has, and also fetches the damaged ones.
	Repair bool
	// Put, if set, lets the source store a pack itself, and needs Packed.KeyPerPack. It returns the size and the CRC of
	// each sealed chunk, or nothing if the chunks are to be fetched after all. Calls are concurrent.
	Put func(context.Context, Outgoing) (Index, error)
}

// fetchSealed lends the sealed form of a chunk of f to use.
func (s *Store) fetchSealed(key *secrets.Key, f Sealed, position int, from Source, use func(sealed []byte) error) error {
	packed, err := from.Fetch(position)
	if err != nil {
		return err
	}
	r := f.Index[position]
	if len(packed) > int(r.Size) || r.Unpack(packed, discard) != nil {
		return fault.New(s.faults.Unavailable, "%s: a chunk was damaged on its way to the store", f.Name)
	}
	buf, release := borrow(len(packed))
	defer release()
	return use(key.SealBytes(buf[:0], packed, r.Name[:]))
}

func bounded(ctx context.Context, request func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	return request(limited)
}

// keyOfEachDir returns enough of the keys of x for a Sync, which works on directories.
func keyOfEachDir(x Index) (keys []string) {
	var seen [256]bool
	for _, r := range x {
		if !r.Hole() && !seen[r.Name[0]] {
			keys, seen[r.Name[0]] = append(keys, sum(r.Name).key()), true
		}
	}
	return keys
}

// OpenSealed reads the manifest of a sealed file.
func (s *Store) OpenSealed(ctx context.Context, keys Keys, name string) (Sealed, error) {
	b, err := s.readEncoded(ctx, name+ManifestSuffix)
	if err != nil {
		return Sealed{}, err
	}
	magic, families := sealedMagic, familiesOf(b)
	if len(families) > 0 {
		magic = packedMagic
	}
	_, ciphertext, intact := splitSealed(b, magic)
	plain, authentic := keys.open(nil, ciphertext, []byte(name+ManifestSuffix))
	if intact && !authentic {
		return Sealed{}, fault.New(s.faults.Corrupt, "manifest %s is damaged, or sealed with an unknown encryption key", s.blobs.Location(name+ManifestSuffix))
	}
	metadata, entries, complete := cutField(plain)
	index, valid := Index(nil).AppendEncoded(entries)
	if !intact || !complete || !valid {
		return Sealed{}, s.errManifest(name + ManifestSuffix)
	}
	return Sealed{name, bytes.Clone(metadata), index, families}, nil
}

// readLoose lends the packed form of a chunk to use. It reads a damaged chunk twice.
func (s *Store) readLoose(ctx context.Context, keys Keys, r Ref, use func(packed []byte) error) error {
	buf, release := borrow(int(r.Size))
	defer release()
	var packed []byte
	err := bounded(ctx, func(ctx context.Context) (err error) {
		if packed, err = s.loadSealed(ctx, keys, r, buf); errors.Is(err, errDamaged) {
			packed, err = s.loadSealed(ctx, keys, r, buf)
		}
		return err
	})
	switch {
	case errors.Is(err, errDamaged):
		return s.errSealedChunk(r, "damaged")
	case errors.Is(err, s.faults.Missing):
		return s.errSealedChunk(r, "missing")
	case err != nil:
		return err
	}
	return use(packed)
}

func (s *Store) loadSealed(ctx context.Context, keys Keys, r Ref, out []byte) ([]byte, error) {
	buf, release := borrow(int(r.Size))
	defer release()
	data, size, err := s.blobs.Get(ctx, sum(r.Name).key())
	if err != nil {
		return nil, err
	}
	defer data.Close()
	if size > int64(len(buf)) {
		return nil, errDamaged
	}
	if err := s.readFull(ctx, sum(r.Name).key(), data, buf[:size]); err != nil {
		return nil, err
	}
	if packed, ok := keys.open(out[:0], buf[:size], r.Name[:]); ok {
		return packed, nil
	}
	return nil, errDamaged
}

func (s *Store) errSealedChunk(r Ref, state string) error {
	return fault.New(s.faults.Corrupt, "chunk %s is %s", s.blobs.Location(sum(r.Name).key()), state)
}
