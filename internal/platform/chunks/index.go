package chunks

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
)

const (
	// MaxRefs is the length of the longest Index whose manifest can be stored.
	MaxRefs = maxManifest / (2 * entryBytes)
	// MaxChunk is the size of the largest Ref that is not a hole.
	MaxChunk = maxChunk
	maxHole  = 1 << 30
)

// ErrMismatch means that data is not that of its Ref.
var ErrMismatch = errors.New("the data does not match its checksum")

// Name identifies the content of a chunk. It is zero for a hole.
type Name = [32]byte

// Ref is a chunk of a sealed file, or a hole.
type Ref struct {
	Name      Name
	Size, CRC uint32
}

// Hole reports whether r is a run of zeros, which has no stored chunk.
func (r Ref) Hole() bool { return r.Name == Name{} }

// Index lists the chunks of data in order. The machine that has the data makes it, so that only the chunks
// that a store lacks have to be sent.
type Index []Ref

// AppendHole adds size zeros.
func (x Index) AppendHole(size int64) Index {
	if last := len(x) - 1; last >= 0 && x[last].Hole() {
		x, size = x[:last], size+int64(x[last].Size)
	}
	for ; size > 0; size -= maxHole {
		x = append(x, Ref{Size: uint32(min(size, maxHole))})
	}
	return x
}

// AppendData adds the chunks of a range of r.
func (x Index) AppendData(ctx context.Context, r io.ReaderAt, from, to int64, name func([]byte) Name) (Index, error) {
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	for from < to && ctx.Err() == nil {
		data, err := cut(r, from, buf[:min(maxChunk, to-from)])
		if err != nil {
			return nil, err
		}
		if from += int64(len(data)); isZero(data[:min(blockSize, len(data))]) {
			x = x.AppendHole(int64(len(data)))
		} else {
			x = append(x, Ref{name(data), uint32(len(data)), checksum(data)})
		}
	}
	return x, ctx.Err()
}

// Size returns the length of the data, with and without its holes.
func (x Index) Size() (all, data int64) {
	for _, r := range x {
		if all += int64(r.Size); !r.Hole() {
			data += int64(r.Size)
		}
	}
	return all, data
}

// Distinct returns the positions of each chunk, in the order of first use and without holes.
func (x Index) Distinct() (groups [][]int32) {
	byName := make([]int32, 0, len(x)) // takes far less memory than a map
	for i, r := range x {
		if !r.Hole() {
			byName = append(byName, int32(i))
		}
	}
	slices.SortStableFunc(byName, func(a, b int32) int { return bytes.Compare(x[a].Name[:], x[b].Name[:]) })
	for len(byName) > 0 {
		n := 1
		for n < len(byName) && x[byName[n]] == x[byName[0]] {
			n++
		}
		groups, byName = append(groups, byName[:n]), byName[n:]
	}
	slices.SortFunc(groups, func(a, b []int32) int { return int(a[0] - b[0]) })
	return groups
}

// Encode appends x to b, as the entries of a manifest.
func (x Index) Encode(b []byte) []byte {
	b = slices.Grow(b, len(x)*entryBytes)
	for _, r := range x {
		b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(append(b, r.Name[:]...), r.Size), r.CRC)
	}
	return b
}

// AppendEncoded adds the result of Encode, if it is valid.
func (x Index) AppendEncoded(b []byte) (_ Index, ok bool) {
	if len(b)%entryBytes != 0 || len(x)+len(b)/entryBytes > MaxRefs {
		return nil, false
	}
	x = slices.Grow(x, len(b)/entryBytes)
	for entry := range slices.Chunk(b, entryBytes) {
		numbers := entry[len(Name{}):]
		r := Ref{Name(entry), binary.BigEndian.Uint32(numbers), binary.BigEndian.Uint32(numbers[4:])}
		if r.Size == 0 || r.Size > maxHole || r.Size > maxChunk && !r.Hole() {
			return nil, false
		}
		x = append(x, r)
	}
	return x, true
}

// Matches reports whether data is that of r.
func (r Ref) Matches(data []byte, name func([]byte) Name) bool {
	if r.Hole() {
		return bytes.Count(data, []byte{0}) == len(data)
	}
	return checksum(data) == r.CRC && name(data) == r.Name
}

// Pack reads the chunk at offset, and lends its packed form to use: an S2 block if that saves a
// sixteenth, and otherwise the data itself.
func (r Ref) Pack(from io.ReaderAt, offset int64, use func(packed []byte) error) error {
	in, releaseIn := borrow(int(r.Size))
	defer releaseIn()
	out, releaseOut := borrow(int(r.Size))
	defer releaseOut()
	data := in[:r.Size]
	if err := readAt(from, data, offset); err != nil {
		return err
	}
	if checksum(data) != r.CRC {
		return ErrMismatch
	}
	if packed := s2.Encode(out, data); len(packed) < len(data)*15/16 { //nolint:staticcheck // S2 is the stored format, which earlier releases must be able to read.
		data = packed
	}
	return use(data)
}

// Unpack verifies the result of Pack, and lends the data to use.
func (r Ref) Unpack(data []byte, use func(data []byte) error) error {
	if len(data) != int(r.Size) {
		size, err := s2.DecodedLen(data)
		if err != nil || size != int(r.Size) {
			return ErrMismatch
		}
		buf, release := borrow(size)
		defer release()
		if data, err = s2.Decode(buf, data); err != nil {
			return ErrMismatch
		}
	}
	if checksum(data) != r.CRC {
		return ErrMismatch
	}
	return use(data)
}
