package chunks

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"slices"
)

// maxGap is how many unwanted bytes of a pack are read to save a request.
const maxGap = 1 << 20

// Layout says where the chunks of a plain file are in its packs. With links in place of their keys, another
// machine can read the file from the store. A collector can replace a pack at any time.
type Layout struct {
	Packs []string // keys or links

	manifest manifest
	spots    []spot // for each chunk of the manifest
}

// spot is the sealed form of a chunk.
type spot struct{ pack, offset, size uint32 }

const spotBytes = 12

type encodedLayout struct {
	Packs []string `json:"packs"`
	Index []byte   `json:"index"`
	Spots []byte   `json:"spots"`
}

// Encode returns the layout as JSON, with each of Packs replaced by its link.
func (l *Layout) Encode(link func(key string) (string, error)) ([]byte, error) {
	var e encodedLayout
	for _, key := range l.Packs {
		signed, err := link(key)
		if err != nil {
			return nil, err
		}
		e.Packs = append(e.Packs, signed)
	}
	for i, c := range l.manifest {
		e.Index = Index{{c.sum, uint32(c.size), c.crc}}.Encode(e.Index)
		for _, n := range []uint32{l.spots[i].pack, l.spots[i].offset, l.spots[i].size} {
			e.Spots = binary.BigEndian.AppendUint32(e.Spots, n)
		}
	}
	return json.Marshal(e)
}

// DecodeLayout returns the result of Encode, if it is valid and describes size bytes.
func DecodeLayout(b []byte, size int64) (*Layout, error) {
	var e encodedLayout
	invalid := errors.New("invalid layout of packs")
	if json.Unmarshal(b, &e) != nil {
		return nil, invalid
	}
	x, valid := Index(nil).AppendEncoded(e.Index)
	l := &Layout{Packs: e.Packs, manifest: x.manifest()}
	if !valid || l.manifest.size() != size || len(e.Spots) != len(x)*spotBytes {
		return nil, invalid
	}
	for entry := range slices.Chunk(e.Spots, spotBytes) {
		at := spot{binary.BigEndian.Uint32(entry), binary.BigEndian.Uint32(entry[4:]), binary.BigEndian.Uint32(entry[8:])}
		if !x[len(l.spots)].Hole() && (int(at.pack) >= len(l.Packs) || at.size == 0) {
			return nil, invalid
		}
		l.spots = append(l.spots, at)
	}
	return l, nil
}

// request is a range of a pack.
type request struct {
	next, end int64         // the unread part
	body      io.ReadCloser // nil unless it is open
}

// requests returns the request for each of the chunks from first on. Chunks share one while they follow each
// other closely in their pack, even if those of other packs come between them in the file.
func (l *Layout) requests(first int, m manifest) []*request {
	list, byPack := make([]*request, len(m)), map[uint32][]*request{}
	for i, c := range m {
		if c.hole() {
			continue
		}
		at := l.spots[first+i]
		from := int64(at.offset)
		for _, r := range byPack[at.pack] {
			if r.end <= from && from-r.end <= maxGap && (list[i] == nil || r.end > list[i].end) {
				list[i] = r
			}
		}
		if list[i] == nil {
			list[i] = &request{next: from}
			byPack[at.pack] = append(byPack[at.pack], list[i])
		}
		list[i].end = from + int64(at.size)
	}
	return list
}

// Copy writes a range of the file to w. get opens a range of one of Packs. Copy returns ErrMismatch for a
// damaged chunk, and writes nothing of it. That check does not detect forgery.
func (l *Layout) Copy(w io.Writer, offset, size int64, get func(pack string, offset, size int64) (io.ReadCloser, error)) error {
	keys, err := plainKeys()
	if err != nil {
		return err
	}
	first, m := l.manifest.within(offset, offset+size)
	requests := l.requests(first, m)
	defer func() {
		for _, r := range requests {
			r.close()
		}
	}()
	for i, c := range m {
		from, to := max(offset, c.offset)-c.offset, min(offset+size, c.end())-c.offset
		if c.hole() {
			err = writeZeros(w, to-from)
		} else {
			err = requests[i].read(keys, c, l.spots[first+i], l.Packs, get, func(data []byte) error {
				_, err := w.Write(data[from:to])
				return err
			})
		}
		if errors.Is(err, ErrMismatch) {
			return packError{err, l.spots[first+i].pack}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// packError says which of a layout's packs is damaged.
type packError struct {
	error
	pack uint32
}

func (e packError) Unwrap() error { return e.error }

func writeZeros(w io.Writer, n int64) error {
	buf := buffers.Get().(*buffer)
	defer buffers.Put(buf)
	clear(buf[:min(n, maxChunk)])
	for ; n > 0; n -= maxChunk {
		if _, err := w.Write(buf[:min(n, maxChunk)]); err != nil {
			return err
		}
	}
	return nil
}

// read lends the data of the request's next chunk to use.
func (r *request) read(keys Keys, c chunk, at spot, packs []string, get func(string, int64, int64) (io.ReadCloser, error), use func([]byte) error) error {
	if r.body == nil {
		body, err := get(packs[at.pack], r.next, r.end-r.next)
		if err != nil {
			return err
		}
		r.body = body
	}
	if _, err := io.CopyN(io.Discard, r.body, int64(at.offset)-r.next); err != nil {
		return err
	}
	if r.next = int64(at.offset) + int64(at.size); r.next == r.end {
		defer r.close()
	}
	ref := Ref{c.sum, uint32(c.size), c.crc}
	return ref.ReadSealed(r.body, at.size, keys[0], func(packed []byte) error { return ref.Unpack(packed, use) })
}

func (r *request) close() {
	if r != nil && r.body != nil {
		_ = r.body.Close() // it was only read
		r.body = nil
	}
}
