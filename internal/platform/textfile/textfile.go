// Package textfile is the one reader of the files and the standard input that people type or save. It
// accepts every Unicode encoding, and changes nothing in a plain UTF-8 file. It imports only the standard library, because
// the guest and the public client use it.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
)

// BOM is the byte order mark in UTF-8. One remains inside a text that was joined from several files.
const BOM = "\ufeff"

// NewReader returns r as UTF-8 without a byte order mark. It converts UTF-16 and UTF-32, and passes any
// other bytes on unchanged. It reads nothing before the first Read, and a short line does not make it wait.
func NewReader(r io.Reader) io.Reader { return &reader{raw: r} }

type reader struct{ raw, decoded io.Reader }

func (r *reader) Read(p []byte) (int, error) {
	if r.decoded == nil {
		in := bufio.NewReader(r.raw)
		if _, err := in.Peek(1); err != nil { // a terminal does not repeat its EOF
			return 0, err
		}
		r.decoded = decoder(in)
	}
	return r.decoded.Read(p)
}

func decoder(in *bufio.Reader) io.Reader {
	if head, _ := in.Peek(in.Buffered()); string(head) == "\n" {
		return in
	}
	head, _ := in.Peek(2) // the next read repeats a persistent error
	if len(head) == 2 && (head[0] == 0 || head[1] == 0 || head[0] >= BOM[0]) {
		head, _ = in.Peek(4)
	}
	if e := encodingOf(head); e != nil {
		return &wideReader{wideForm: *e, in: in}
	}
	if bytes.HasPrefix(head, []byte(BOM)) {
		_, _ = in.Discard(len(BOM)) // these bytes are buffered
	}
	return in
}

// Decode is NewReader for text in memory.
func Decode(raw string) string {
	text, _ := io.ReadAll(NewReader(strings.NewReader(raw))) // the decoders replace what is invalid
	return string(text)
}

// Encoding says how raw differs from plain UTF-8, for a message about a program that needs that. It
// returns "" if Decode would change nothing.
func Encoding(raw string) string {
	switch {
	case strings.HasPrefix(raw, BOM):
		return "starts with a byte order mark"
	case encodingOf([]byte(raw[:min(len(raw), 4)])) != nil:
		return "is UTF-16 or UTF-32"
	}
	return ""
}

// encodingOf recognizes a wide encoding by its byte order mark, or by the zero
// bytes of two leading ASCII characters. It returns nil for anything else.
func encodingOf(head []byte) *wideForm {
	has := func(mark string) bool { return bytes.HasPrefix(head, []byte(mark)) }
	zeros := func(a, b int) bool {
		return len(head) == 4 && head[a] == 0 && head[b] == 0 && bytes.Count(head, []byte{0}) == 2
	}
	switch {
	case has("\xff\xfe\x00\x00"):
		return &wideForm{4, binary.LittleEndian}
	case has("\x00\x00\xfe\xff"):
		return &wideForm{4, binary.BigEndian}
	case has("\xff\xfe"), zeros(1, 3):
		return &wideForm{2, binary.LittleEndian}
	case has("\xfe\xff"), zeros(0, 2):
		return &wideForm{2, binary.BigEndian}
	}
	return nil
}

// ReadAll reads r through NewReader. It fails if the decoded text exceeds limit bytes.
func ReadAll(r io.Reader, limit int) ([]byte, error) { return readLimited(NewReader(r), limit) }

func readLimited(r io.Reader, limit int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(text) > limit {
		return nil, fmt.Errorf("input is larger than %d bytes", limit)
	}
	return text, nil
}

// maxFile is the size limit of ReadFile.
const maxFile = 16 << 20

// ReadFile is ReadAll for a settings, key or certificate file.
func ReadFile(path string) ([]byte, error) { return readFile(path, NewReader) }

func readFile(path string, decode func(io.Reader) io.Reader) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := readLimited(decode(f), maxFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
