// Package compression recognizes the format of compressed data by its first bytes.
package compression

import (
	"bufio"
	"strings"
)

// Format is a compression format.
type Format uint8

// The formats. None is any other data.
const (
	None Format = iota
	Gzip
	Zstd
	XZ
	Bzip2
)

func (f Format) String() string { return [...]string{"none", "gzip", "zstd", "xz", "bzip2"}[f] }

// HeadSize is the number of bytes that Detect needs.
const HeadSize = 10

// Detect returns the format of the data that starts with head.
func Detect(head []byte) Format {
	has := func(offset int, magic string) bool {
		return strings.HasPrefix(string(head[min(offset, len(head)):]), magic)
	}
	switch {
	case has(0, "\x1f\x8b"):
		return Gzip
	case has(0, "\x28\xb5\x2f\xfd"), has(1, "\x2a\x4d\x18") && head[0]&0xf0 == 0x50: // The second is a skippable frame.
		return Zstd
	case has(0, "\xfd7zXZ\x00"):
		return XZ
	case has(0, "BZh") && has(4, "1AY&SY"): // A plain tar archive starts with a file name, which could begin with "BZh".
		return Bzip2
	}
	return None
}

// Peek is Detect for a stream, from which it consumes nothing.
func Peek(r *bufio.Reader) Format {
	head, _ := r.Peek(HeadSize) // the next read repeats an error
	return Detect(head)
}
