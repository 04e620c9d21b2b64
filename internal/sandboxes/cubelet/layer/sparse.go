package layer

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// The body of an entry with sparseRecord is that of GNU tar's sparse format 1.0: the number of
// extents and the offset and length of each as decimal lines, padding to a block, and their data.
// GNU's own records are not used, because archive/tar cannot write them and expands them on reading.

const (
	blockSize = 512
	// maxExtents bounds the memory for an untrusted map. It takes 16 GiB of data to exceed it.
	maxExtents = 4 << 20
)

var errSparseMap = errors.New("the map of holes is invalid or too long")

// Span is a part of a file that has data.
type Span struct{ Offset, Length int64 }

func isSparse(h *tar.Header) bool {
	return h.Typeflag == tar.TypeReg && h.PAXRecords[sparseRecord] != ""
}

func padding(size int64) []byte { return make([]byte, -size&(blockSize-1)) }

// fileBody returns the body for f, whose size is h.Size. If f has holes, h becomes a sparse entry.
func fileBody(h *tar.Header, f *os.File) (io.Reader, error) {
	var spans []Span
	var parts []io.Reader
	for end := int64(0); end < h.Size; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) || start >= h.Size {
			break
		}
		if err == nil {
			end, err = f.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil {
			return nil, err
		}
		length := min(end, h.Size) - start
		spans, parts = append(spans, Span{start, length}), append(parts, io.NewSectionReader(f, start, length))
	}
	if lines := DescribeHoles(h, spans); lines != nil {
		return io.MultiReader(bytes.NewReader(lines), io.MultiReader(parts...)), nil
	}
	return io.NewSectionReader(f, 0, h.Size), nil
}

// DescribeHoles makes h a sparse entry unless the sorted spans cover its file. It returns what then
// precedes their data in the body.
func DescribeHoles(h *tar.Header, spans []Span) []byte {
	var stored int64
	for _, s := range spans {
		stored += s.Length
	}
	if stored == h.Size {
		return nil
	}
	lines := fmt.Appendln(nil, len(spans)+1)
	for _, s := range spans {
		lines = fmt.Appendf(lines, "%d\n%d\n", s.Offset, s.Length)
	}
	lines = fmt.Appendf(lines, "%d\n0\n", h.Size)
	lines = append(lines, padding(int64(len(lines)))...)
	setRecord(h, sparseRecord, strconv.FormatInt(h.Size, 10))
	h.Size = int64(len(lines)) + stored
	return lines
}

// readMap returns the extents and the size of a sparse entry's file, and leaves body at their data.
func readMap(h *tar.Header, body *bufio.Reader) (extents []Span, size int64, err error) {
	var read, stored, end int64
	number := func() int64 { // negative if there is none
		line, _ := body.ReadSlice('\n')
		read += int64(len(line))
		n, err := strconv.ParseInt(string(bytes.TrimSuffix(line, []byte("\n"))), 10, 64)
		if err != nil {
			return -1
		}
		return n
	}
	count := number()
	if size, err = strconv.ParseInt(h.PAXRecords[sparseRecord], 10, 64); err != nil || size < 0 || count < 0 || count > maxExtents {
		return nil, 0, errSparseMap
	}
	for range count {
		e := Span{number(), number()}
		if e.Offset < end || e.Length < 0 || e.Length > size-e.Offset {
			return nil, 0, errSparseMap
		}
		extents, end, stored = append(extents, e), e.Offset+e.Length, stored+e.Length
	}
	if pad, err := body.Discard(len(padding(read))); err != nil || h.Size-read-int64(pad) != stored {
		return nil, 0, errSparseMap
	}
	return extents, size, nil
}

// WriteFile fills the empty file f from an entry, and keeps its holes.
func WriteFile(f *os.File, h *tar.Header, body io.Reader) error {
	if !isSparse(h) {
		_, err := io.CopyN(f, body, h.Size)
		return err
	}
	data := bufio.NewReader(body)
	extents, size, err := readMap(h, data)
	if err != nil {
		return err
	}
	for _, e := range extents {
		if _, err := io.CopyN(io.NewOffsetWriter(f, e.Offset), data, e.Length); err != nil {
			return err
		}
	}
	return f.Truncate(size)
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// fillHoles turns a sparse entry into a plain one, and returns its new body.
func fillHoles(h *tar.Header, body io.Reader) (io.Reader, error) {
	data := bufio.NewReader(body)
	extents, size, err := readMap(h, data)
	if err != nil {
		return nil, err
	}
	var parts []io.Reader
	var end int64
	for _, e := range append(extents, Span{size, 0}) {
		parts = append(parts, io.LimitReader(zeros{}, e.Offset-end), io.LimitReader(data, e.Length))
		end = e.Offset + e.Length
	}
	delete(h.PAXRecords, sparseRecord)
	h.Size = size
	return io.MultiReader(parts...), nil
}

// writeGNUSparse writes a sparse entry with GNU's records, which other tar readers know.
func writeGNUSparse(w io.Writer, h *tar.Header, body io.Reader) error {
	// archive/tar drops these keys, so they are renamed in its output. They sort before all others.
	const standIn, gnu = "GNU-sparse.", "GNU.sparse."
	records := map[string]string{"major": "1", "minor": "0", "realsize": h.PAXRecords[sparseRecord]}
	delete(h.PAXRecords, sparseRecord)
	for key, value := range records {
		setRecord(h, standIn+key, value)
	}
	var header bytes.Buffer
	if err := tar.NewWriter(&header).WriteHeader(h); err != nil {
		return err
	}
	rest := header.Bytes()[blockSize:]
	copy(rest, bytes.Replace(rest, []byte(standIn), []byte(gnu), len(records)))
	pad := padding(h.Size)
	_, err := io.CopyN(w, io.MultiReader(&header, body, bytes.NewReader(pad)), int64(header.Len()+len(pad))+h.Size)
	return err
}
