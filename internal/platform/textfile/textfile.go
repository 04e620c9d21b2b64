// Package textfile reads the files and the standard input that people type or save. It accepts UTF-8, and
// UTF-16 with a byte order mark. It changes nothing in a plain UTF-8 file.
package textfile

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// BOM is the byte order mark in UTF-8. One remains inside a text that was joined from several files.
const BOM = "\ufeff"

// NewReader returns r as UTF-8 without a byte order mark. Bytes that do not start with such a mark pass
// unchanged. The first Read waits for three bytes, so the reader does not suit a conversation.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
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
	case Decode(raw) != raw:
		return "is UTF-16"
	}
	return ""
}

// ReadAll reads r through NewReader. It fails if the decoded text exceeds limit bytes.
func ReadAll(r io.Reader, limit int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(NewReader(r), int64(limit)+1))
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
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := ReadAll(f, maxFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
