// Package gitpack reads untrusted Git packs without the git program. Objects are inflated into a
// scratch file, so memory grows with their number and not with their size.
package gitpack

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"context"
	"crypto/sha1" // Git's object ids
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"slices"
)

// Limits of a Store.
const (
	MaxObjects = 250_000
	MaxBytes   = 4 << 30 // after inflating and applying deltas
)

// ErrTooLarge reports that packs exceed a limit.
var ErrTooLarge = fmt.Errorf("it needs over %d objects or %d GiB", MaxObjects, MaxBytes>>30)

// Type is the type of an object, as a pack encodes it.
type Type byte

// The types of objects.
const (
	Commit Type = 1
	Tree   Type = 2
	Blob   Type = 3

	tag         Type = 4
	offsetDelta Type = 6
	refDelta    Type = 7
)

var typeNames = map[Type]string{Commit: "commit", Tree: "tree", Blob: "blob", tag: "tag"}

// Object is an entry of a pack.
type Object struct {
	ID   string // in hex; empty for a delta whose base is missing
	Type Type
	Size int64

	at     int64     // of its content in the scratch file
	deltas []*Object // that name it by offset, until they are applied
}

// Store holds the objects of some packs. It is not safe for concurrent use.
type Store struct {
	newHash func() hash.Hash
	file    *os.File
	size    int64
	count   int
	byID    map[string]*Object
	waiting map[string][]*Object // deltas, by the id of their missing base
	buffer  []byte
}

// NewStore returns an empty store for the object format sha1 or sha256. scratch must be empty.
func NewStore(scratch *os.File, format string) *Store {
	s := &Store{newHash: sha1.New, file: scratch, byID: map[string]*Object{}, waiting: map[string][]*Object{}, buffer: make([]byte, 64<<10)}
	if format == "sha256" {
		s.newHash = sha256.New
	}
	return s
}

// Get returns the object with an id, or nil.
func (s *Store) Get(id string) *Object { return s.byID[id] }

// Open returns the content of an object.
func (s *Store) Open(o *Object) *io.SectionReader { return io.NewSectionReader(s.file, o.at, o.Size) }

// MissingBases returns the ids of the objects that the deltas of thin packs still need.
func (s *Store) MissingBases() []string { return slices.Sorted(maps.Keys(s.waiting)) }

// packReader counts and hashes exactly the bytes that are consumed.
type packReader struct {
	in     *bufio.Reader
	sum    *bufio.Writer
	offset int64
}

func (r *packReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	_, _ = r.sum.Write(p[:n]) // a hash never fails
	r.offset += int64(n)
	return n, err
}

func (r *packReader) ReadByte() (byte, error) {
	b, err := r.in.ReadByte()
	if err == nil {
		_ = r.sum.WriteByte(b) // as in Read
		r.offset++
	}
	return b, err
}

// Add reads a pack, which must be all of in, and returns its entries. A delta among them gets its
// ID once its base is in the store.
func (s *Store) Add(ctx context.Context, in io.Reader) ([]*Object, error) {
	checksum := s.newHash()
	r := &packReader{in: bufio.NewReaderSize(in, 64<<10), sum: bufio.NewWriter(checksum)}
	var header [12]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, fmt.Errorf("read the pack's header: %w", err)
	}
	count := int64(binary.BigEndian.Uint32(header[8:]))
	if string(header[:8]) != "PACK\x00\x00\x00\x02" {
		return nil, errors.New("it is not a Git pack")
	} else if int64(s.count)+count > MaxObjects {
		return nil, ErrTooLarge
	}
	s.count += int(count)
	var entries []*Object
	var inflater io.ReadCloser
	byOffset := map[int64]*Object{}
	for range count {
		start := r.offset
		o, err := s.readEntryHeader(r, byOffset)
		if err == nil {
			inflater, err = resetInflater(inflater, r)
		}
		if err == nil {
			err = s.write(ctx, o, inflater)
		}
		if err != nil {
			return nil, fmt.Errorf("read the pack's entry at offset %d: %w", start, err)
		}
		byOffset[start], entries = o, append(entries, o)
	}
	_ = r.sum.Flush() // as in Read
	if trailer, err := io.ReadAll(io.LimitReader(r.in, int64(checksum.Size())+1)); err != nil {
		return nil, err
	} else if !bytes.Equal(trailer, checksum.Sum(nil)) {
		return nil, errors.New("the pack does not end with its checksum")
	}
	return entries, s.resolve(ctx, entries)
}

func resetInflater(z io.ReadCloser, r io.Reader) (io.ReadCloser, error) {
	if reusable, ok := z.(zlib.Resetter); ok {
		return z, reusable.Reset(r, nil)
	}
	return zlib.NewReader(r)
}

// readEntryHeader reads an entry's type and size, and registers a delta with its base.
func (s *Store) readEntryHeader(r *packReader, earlier map[int64]*Object) (*Object, error) {
	start := r.offset
	first, err := r.ReadByte()
	if err != nil {
		return nil, err
	}
	o := &Object{Type: Type(first >> 4 & 7), Size: int64(first & 15)}
	if first&0x80 != 0 {
		high, err := binary.ReadUvarint(r)
		if err != nil {
			return nil, err
		}
		o.Size |= int64(min(high, MaxBytes)) << 4
	}
	switch o.Type {
	case Commit, Tree, Blob, tag:
	case offsetDelta:
		distance := int64(-1)
		for b := byte(0x80); b&0x80 != 0 && distance <= start; distance = (distance+1)<<7 | int64(b&0x7f) {
			if b, err = r.ReadByte(); err != nil {
				return nil, err
			}
		}
		base := earlier[start-distance]
		if base == nil {
			return nil, errors.New("the base of a delta is not an earlier entry")
		}
		base.deltas = append(base.deltas, o)
	case refDelta:
		base, err := s.readID(r)
		if err != nil {
			return nil, err
		}
		s.waiting[base] = append(s.waiting[base], o)
	default:
		return nil, fmt.Errorf("unknown object type %d", o.Type)
	}
	return o, nil
}

func (s *Store) readID(r io.Reader) (string, error) {
	id := make([]byte, s.newHash().Size())
	_, err := io.ReadFull(r, id)
	return hex.EncodeToString(id), err
}

// write appends the content of o to the scratch file. Unless o is a delta, it also sets its ID.
func (s *Store) write(ctx context.Context, o *Object, content io.Reader) error {
	if err := ctx.Err(); err != nil {
		return err
	} else if s.size+o.Size > MaxBytes {
		return ErrTooLarge
	}
	id := s.newHash()
	fmt.Fprintf(id, "%s %d\x00", typeNames[o.Type], o.Size)
	n, err := io.CopyBuffer(io.MultiWriter(io.NewOffsetWriter(s.file, s.size), id), io.LimitReader(content, o.Size+1), s.buffer)
	if err != nil {
		return err
	} else if n != o.Size {
		return errors.New("an object does not have its declared size")
	}
	if o.at, s.size = s.size, s.size+n; typeNames[o.Type] != "" {
		o.ID = hex.EncodeToString(id.Sum(nil))
	}
	return nil
}

// resolve indexes a pack's entries, and applies every delta whose base is now known.
func (s *Store) resolve(ctx context.Context, entries []*Object) error {
	var bases []*Object
	for id := range s.waiting {
		if o := s.byID[id]; o != nil {
			bases = append(bases, o)
		}
	}
	for _, o := range entries {
		if o.ID != "" {
			bases = append(bases, o)
		}
	}
	for len(bases) > 0 {
		base := bases[len(bases)-1]
		bases = bases[:len(bases)-1]
		if s.byID[base.ID] == nil {
			s.byID[base.ID] = base
		}
		for _, o := range append(base.deltas, s.waiting[base.ID]...) {
			if err := s.applyDelta(ctx, o, base); err != nil {
				return fmt.Errorf("apply a delta to %s: %w", base.ID, err)
			}
			bases = append(bases, o)
		}
		base.deltas = nil
		delete(s.waiting, base.ID)
	}
	return nil
}
