// Package textfiletest writes a text as editors and shells save it, for the tests of its reader.
package textfiletest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Forms returns text in each encoding other than plain UTF-8, by the encoding's name.
func Forms(text string) map[string]string {
	wide := func(order binary.AppendByteOrder, s string) string {
		var b []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + s)) {
			b = order.AppendUint16(b, unit)
		}
		return string(b)
	}
	return map[string]string{
		"UTF-8 with a byte order mark": "\ufeff" + text,
		"UTF-16LE with CRLF":           wide(binary.LittleEndian, strings.ReplaceAll(text, "\n", "\r\n")),
		"UTF-16BE":                     wide(binary.BigEndian, text),
	}
}
