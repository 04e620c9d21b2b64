package chunks

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// A sealed manifest is the magic, a field with the names of its chunks, the ciphertext, and the CRC-32C of
// all that. So a collector needs no key. The ciphertext is bound to the file's name, and holds a field with
// the metadata and then the index. A field begins with its length. A stored chunk is its packed form,
// encrypted and bound to its name.
const sealedMagic = "paddock sealed 1"

// chunkTimeout keeps a connection that stalls in the middle of a chunk from holding up a transfer.
const chunkTimeout = 2 * time.Minute

// Sealed is an encrypted file. It is written once, under a name that is never reused.
type Sealed struct {
	Name     string
	Metadata []byte
	Index    Index
}

func (f Sealed) encode(key *secrets.Key, distinct [][]int32) []byte {
	plain := f.Index.Encode(append(binary.BigEndian.AppendUint32(nil, uint32(len(f.Metadata))), f.Metadata...))
	names := len(distinct) * len(Name{})
	b := slices.Grow(binary.BigEndian.AppendUint32([]byte(sealedMagic), uint32(names)), names+len(plain)+secrets.Overhead+crc32.Size)
	for _, at := range distinct {
		b = append(b, f.Index[at[0]].Name[:]...)
	}
	b = key.SealBytes(b, plain, []byte(f.Name+ManifestSuffix))
	return binary.BigEndian.AppendUint32(b, checksum(b))
}

func cutField(b []byte) (field, rest []byte, ok bool) {
	if len(b) < 4 || int(binary.BigEndian.Uint32(b)) > len(b)-4 {
		return nil, nil, false
	}
	end := 4 + binary.BigEndian.Uint32(b)
	return b[4:end], b[end:], true
}

func splitSealed(b []byte) (names, ciphertext []byte, ok bool) {
	end := len(b) - crc32.Size
	if end < len(sealedMagic) || !bytes.HasPrefix(b, []byte(sealedMagic)) || checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil, nil, false
	}
	names, ciphertext, ok = cutField(b[len(sealedMagic):end])
	return names, ciphertext, ok && len(names)%len(Name{}) == 0
}

// Source supplies the chunks of a sealed file.
type Source struct {
	// Fetch returns the packed form of a chunk that the store lacks. Calls are concurrent.
	Fetch func(position int) ([]byte, error)
	// Repair reads the chunks that the store has, and also fetches the damaged ones.
	Repair bool
}

// PutSealed stores f durably, and returns the size of the chunks that it added. It also stores parts, which
// are files that use only chunks of f. After an error, any of the manifests may exist.
func (s *Store) PutSealed(ctx context.Context, key *secrets.Key, f Sealed, parts []Sealed, from Source) (int64, error) {
	var added atomic.Int64
	distinct, limiter := f.Index.Distinct(), NewLimiter()
	putChunk := func(i int) error {
		r := f.Index[distinct[i][0]]
		has, err := s.blobs.Has(ctx, sum(r.Name).key())
		if has && !from.Repair || err != nil {
			return err
		}
		defer limiter.Enter()()
		if has {
			if err := s.ReadSealed(ctx, key, r, func([]byte) error { return nil }); !errors.Is(err, s.faults.Corrupt) {
				return err
			}
		}
		packed, err := from.Fetch(int(distinct[i][0]))
		if err != nil {
			return err
		}
		if len(packed) > int(r.Size) || r.Unpack(packed, func([]byte) error { return nil }) != nil {
			return fault.New(s.faults.Unavailable, "%s: a chunk was damaged on its way to the store", f.Name)
		}
		buf, release := borrow(len(packed))
		defer release()
		added.Add(int64(len(packed) + secrets.Overhead))
		return bounded(ctx, func(ctx context.Context) error {
			return s.blobs.Set(ctx, sum(r.Name).key(), key.SealBytes(buf[:0], packed, r.Name[:]))
		})
	}
	err := s.publish(ctx, f.Name, f.encode(key, distinct), func() error {
		if err := each(ctx, len(distinct), putChunk); err != nil {
			return err
		}
		if err := s.blobs.Sync(keyOfEachDir(f.Index)...); err != nil {
			return err
		}
		for _, part := range parts { // synced with the manifest of f, in the same directory
			if err := s.blobs.Set(ctx, part.Name+ManifestSuffix, part.encode(key, part.Index.Distinct())); err != nil {
				return err
			}
		}
		return nil
	})
	return added.Load(), err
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
func (s *Store) OpenSealed(ctx context.Context, key *secrets.Key, name string) (Sealed, error) {
	b, err := s.readEncoded(ctx, name+ManifestSuffix)
	if err != nil {
		return Sealed{}, err
	}
	_, ciphertext, intact := splitSealed(b)
	plain, authentic := key.OpenBytes(nil, ciphertext, []byte(name+ManifestSuffix))
	metadata, entries, complete := cutField(plain)
	index, valid := Index(nil).AppendEncoded(entries)
	if !intact || !authentic || !complete || !valid {
		return Sealed{}, s.errManifest(name + ManifestSuffix)
	}
	return Sealed{name, bytes.Clone(metadata), index}, nil
}

// CheckSealed fails with the code Corrupt unless every chunk of x exists. It reads none.
func (s *Store) CheckSealed(ctx context.Context, x Index) error {
	distinct := x.Distinct()
	return each(ctx, len(distinct), func(i int) error {
		r := x[distinct[i][0]]
		if has, err := s.blobs.Has(ctx, sum(r.Name).key()); has || err != nil {
			return err
		}
		return s.errSealedChunk(r, "missing")
	})
}

// ReadSealed lends the packed form of a chunk to use. key must have opened its manifest. A chunk that is
// damaged in two reads is removed, so that the next PutSealed stores it again.
func (s *Store) ReadSealed(ctx context.Context, key *secrets.Key, r Ref, use func(packed []byte) error) error {
	buf, release := borrow(int(r.Size))
	defer release()
	var packed []byte
	err := bounded(ctx, func(ctx context.Context) (err error) {
		if packed, err = s.loadSealed(ctx, key, r, buf); errors.Is(err, errDamaged) {
			packed, err = s.loadSealed(ctx, key, r, buf)
		}
		return err
	})
	switch {
	case errors.Is(err, errDamaged):
		_ = s.blobs.Remove(ctx, sum(r.Name).key()) // the next read tries again
		return s.errSealedChunk(r, "damaged")
	case errors.Is(err, s.faults.Missing):
		return s.errSealedChunk(r, "missing")
	case err != nil:
		return err
	}
	return use(packed)
}

func (s *Store) loadSealed(ctx context.Context, key *secrets.Key, r Ref, buf []byte) ([]byte, error) {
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
	if packed, ok := key.OpenBytes(buf[:0], buf[:size], r.Name[:]); ok {
		return packed, nil
	}
	return nil, errDamaged
}

func (s *Store) errSealedChunk(r Ref, state string) error {
	return fault.New(s.faults.Corrupt, "chunk %s is %s", s.blobs.Location(sum(r.Name).key()), state)
}
