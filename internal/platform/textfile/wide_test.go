package textfile

import (
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

func TestWideEncodingsSurviveAnySplit(t *testing.T) {
	text := strings.Repeat("key=é€😀"+BOM+"\n", 400)
	for _, e := range []encoding.Encoding{
		unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
	} {
		raw, err := e.NewEncoder().String(text)
		if err == nil {
			err = iotest.TestReader(NewReader(iotest.OneByteReader(strings.NewReader(raw))), []byte(text))
		}
		if err != nil || Decode(raw) != text {
			t.Errorf("%v: %.200v", e, err)
		}
	}
}

func TestInvalidWideTextIsReplaced(t *testing.T) {
	for raw, want := range map[string]string{
		"\xff\xfe":                              "",
		"\xff\xfea\x00b":                        "a\ufffd",
		"\xff\xfe\x3d\xd8a\x00":                 "\ufffda",
		"\xff\xfea\x00\x3d\xd8":                 "a\ufffd",
		"\xff\xfe\x00\x00\xff\xff\xff\xffa\x00": "\ufffd\ufffd",
	} {
		if got := Decode(raw); got != want {
			t.Errorf("%q: got %q, want %q", raw, got, want)
		}
	}
}
