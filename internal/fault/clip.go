package fault

import (
	"reflect"
	"unicode/utf8"
)

// maxArgument is the length in bytes at which a string in a message is cut.
const maxArgument = 8 << 10

// clipArguments cuts long strings, so that an error that quotes its input stays small.
func clipArguments(args []any) {
	for i, arg := range args {
		if v := reflect.ValueOf(arg); v.Kind() == reflect.String && v.Len() > maxArgument {
			args[i] = reflect.ValueOf(Clip(v.String(), maxArgument) + "...").Convert(v.Type()).Interface() // the type may redact itself
		}
	}
}

// Clip returns the first words of text for people, at most that many bytes. It
// never cuts within a letter: half of one would make the whole text unfit for
// JSON and for gRPC.
func Clip(text string, most int) string {
	if len(text) <= most {
		return text
	}
	at := most
	for back := 1; back < utf8.UTFMax && at > 0 && !utf8.RuneStart(text[at]); back++ {
		at--
	}
	if !utf8.RuneStart(text[at]) {
		at = most // it is no text: there is no letter to spare
	}
	return text[:at]
}

// ClipEnd is Clip from the other side: it returns the last words.
func ClipEnd(text string, most int) string {
	if len(text) <= most {
		return text
	}
	from := len(text) - most
	at := from
	for ahead := 1; ahead < utf8.UTFMax && at < len(text) && !utf8.RuneStart(text[at]); ahead++ {
		at++
	}
	if at < len(text) && !utf8.RuneStart(text[at]) {
		at = from
	}
	return text[at:]
}
