package packs

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"slices"
)

// An index is indexMagic, a series of varints and a CRC-32C of both. The varints are: the length of the
// owner, followed by its bytes; the checksum of the list; the number of packs, and the ID, pages and time of
// each; and for each extent its pages, its distance from the previous one, its pack and its first page there.
// A zero ends the extents.
const (
	indexFile  = "index"
	indexMagic = "paddock pages 1\n" // also the version of the packs and of the list
	// copySuffix names a second copy of the index and of the list, on which all pages depend.
	copySuffix = ".copy"

	maxPacks = 16
	maxPages = 1 << 40
	maxText  = 1 << 20
)

var errFormat = errors.New("invalid format")

// extent says that count pages from page on are in pack, from its page at on.
type extent struct {
	page, count, at int64
	pack            *pack
}

func (e extent) end() int64 { return e.page + e.count }

// slice returns the part of e between two pages.
func (e extent) slice(from, to int64) extent {
	from = max(from, e.page)
	return extent{from, min(to, e.end()) - from, e.at + from - e.page, e.pack}
}

func (e extent) continuesWith(next extent) bool {
	return e.end() == next.page && e.pack == next.pack && e.at+e.count == next.at
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (a *Area) encode() []byte {
	b := append(appendNumbers([]byte(indexMagic), int64(len(a.owner))), a.owner...)
	b = appendNumbers(b, int64(a.listSum), int64(len(a.packs)))
	for _, p := range a.packs {
		b = appendNumbers(b, int64(p.id), p.pages, p.modified)
	}
	var end int64
	for _, e := range a.extents {
		b, end = appendNumbers(b, e.count, e.page-end, int64(slices.Index(a.packs, e.pack)), e.at), e.end()
	}
	b = append(b, 0)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli()))
}

func decodeIndex(b []byte) (*Area, error) {
	n := len(b) - crc32.Size
	if n < 0 || crc32.Checksum(b[:n], castagnoli()) != binary.LittleEndian.Uint32(b[n:]) {
		return nil, errChecksum
	}
	b, ok := bytes.CutPrefix(b[:n], []byte(indexMagic))
	if !ok {
		return nil, errFormat
	}
	d := decoder{in: bufio.NewReader(bytes.NewReader(b))}
	a := &Area{owner: d.text(), listSum: uint32(d.upTo(math.MaxUint32))}
	for range d.upTo(maxPacks) {
		a.packs = append(a.packs, &pack{id: uint64(d.number()), pages: d.upTo(maxPages), modified: d.number()})
	}
	for end := int64(0); ; {
		e := extent{count: d.upTo(maxPages)}
		if e.count == 0 {
			return a, d.err
		}
		e.page = end + d.upTo(maxPages-end-e.count)
		if i := d.upTo(int64(len(a.packs) - 1)); d.err == nil {
			e.pack, e.at = a.packs[i], d.upTo(a.packs[i].pages-e.count)
		}
		a.extents, end = append(a.extents, e), e.end()
	}
}

// decoder reads varints. After an error, it returns only zeros.
type decoder struct {
	in  *bufio.Reader
	err error
}

func (d *decoder) require(ok bool) {
	if !ok {
		d.err = cmp.Or(d.err, errFormat)
	}
}

func (d *decoder) number() int64 {
	n, err := binary.ReadUvarint(d.in)
	if d.require(!errors.Is(err, io.EOF)); d.err == nil && err == nil {
		return int64(n)
	}
	d.err = cmp.Or(d.err, err)
	return 0
}

func (d *decoder) upTo(limit int64) int64 {
	n := d.number()
	if d.require(0 <= n && n <= limit); d.err != nil {
		return 0
	}
	return n
}

func (d *decoder) text() string {
	b := make([]byte, d.upTo(maxText))
	_, err := io.ReadFull(d.in, b)
	d.require(err == nil)
	return string(b)
}
